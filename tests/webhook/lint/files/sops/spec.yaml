apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata:
    name: ENC[AES256_GCM,data:xSUSdA==,iv:PYIWrnYNNV7bintS3655fJBuJ869xWWqZMUuksypXQo=,tag:Eb8mrs4/wLTJ670KBTES5Q==,type:str]
    namespace: ENC[AES256_GCM,data:Vi4hlA==,iv:bpJBce+0xk4qUTw9TnwISO6bf0cMau7vAYl7BvlegAY=,tag:tyC7GDdO2Fe+DXd9kI/P0A==,type:str]
spec:
    replicas: ENC[AES256_GCM,data:6g==,iv:tcpE/gU6J7VXVdqbbhHh++uJRrM7vm44CObWyZnzY7Y=,tag:vxIEzK262mE8XdUTSMG8Jw==,type:int]
    labels:
        app: ENC[AES256_GCM,data:7bIRcg==,iv:JB6oHtLQ1B8EoUHCIr6WzXmnCvDJVyi/HnbS07MXOE8=,tag:7jAOHbzQckMKTxH1lf9VNw==,type:str]
    etcd: {}
    backup:
        #ENC[AES256_GCM,data:x1g0QGk/BnG7dxs=,iv:nQQKw+yXP3+CCEv4vcxQIbMnOiQE9wkU7OMD6ipu7+c=,tag:/NEHAq08B2+hWUKJKX26iw==,type:comment]
        store:
            provider: ENC[AES256_GCM,data:Ito=,iv:s4JUzXQI+LrKSMFLbreVYtB7il3dZ5IMq1BXkfZfiOk=,tag:FiO0lzJ81PtFod0zhaWNvQ==,type:str]
            container: ENC[AES256_GCM,data:rd+Ak52uzw==,iv:FYe0WkB7uy8GCcJxunCiyCWAqHvfK1P5I/LKN0h8xYA=,tag:qd2f5hex7oy0Acsg/3R2wg==,type:str]
            prefix: ENC[AES256_GCM,data:teghghNzATuv,iv:C9v70+QVhxPjrNLeQQHb2zSTsMEp4ivTtjLm+Hxc47w=,tag:SqzKOPUyrrQI4yrjhkB+Xw==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBXRWJyK2d1OUtHdVUwQVNq
            WEplc1Y1ODJ4WWUwK1pZdzlqZERLZ0gwK0cwCmIrK0xOQVBBaW5pTW9nTjE3cElR
            ei9TblcxYlc5S3hzN3lpRXBSQW1pbGsKLS0tIDV2RzZZQ05aaTIvNklnb3JFdzI1
            V0toMGY2T2tkYnFocTJCQzB6Szg5b3cKmA/Sr8XnnGIrPP0xtTiXChQcLCtw1EqL
            JBt+igq3B8Pek3aGJ2L+6im4XvwY+/p4G0kWaT1l6OZ1ErPbfkT+IQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
    encrypted_regex: ^(spec|metadata)$
    lastmodified: "2026-12-30T05:29:22Z"
    mac: ENC[AES256_GCM,data:HErj4wQb/x2XmIxAsMywrSNJigATH/uFO0Q9U57o8PmaNVgcIYmyG6/jm4zY1QgXH2CmTV8qNH7qN0qJJ4YBzaMmUKmFRy4D1lezq14/GfUI/MuGBWUABckoSkE4K6O4PQI00Ub8NzRnkDFxTiXA4JxhfJLowbKNfOMQ9DptjTE=,iv:SpLDeRzYl+Snc9jpY27YRI5v6f+aTFfJVeCukca1ZNA=,tag:aYEvCI0De03560aWyqeNkw==,type:str]
    version: 3.13.1
