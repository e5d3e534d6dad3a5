apiVersion: ENC[AES256_GCM,data:LCHJPCV+HdTUM6Zp7/GNHKyG+42G15SSZbkDkNk=,iv:ewdwvt+SFUJf/DpGx2WEn9W43tvv4Kjdmjn11WPMXWE=,tag:1uj/1ZmIKfNinBHmJbgSCA==,type:str]
kind: ENC[AES256_GCM,data:PAzqbw==,iv:RdpqmUPhlWGrrdrKGDkNPI+ommewWQ9CQtHgFKHDVNo=,tag:3WYVuw3fKWbNoU0Iyu6jow==,type:str]
metadata:
    name: ENC[AES256_GCM,data:NN+dDg==,iv:VzJ7Xukr++4fZG0qfeTQw1jBQP2fyc/F2Vza8+8Ne/0=,tag:U/oU+vLNjJirb6BotHJCsQ==,type:str]
    namespace: ENC[AES256_GCM,data:0A0/gg==,iv:TZBs3iSUm2+FnRY7HGB+HKyCRFF3rT1tPmWCGZ+BECs=,tag:icNWbo0du7FXM4b3I0ZNRg==,type:str]
spec:
    replicas: ENC[AES256_GCM,data:cg==,iv:sMKFUSEbJLwzNg5K1+2c3C9CCD3IACCvy0QB1/XAy7M=,tag:bc8duex9wDdY8teWxct0bA==,type:int]
    labels:
        app: ENC[AES256_GCM,data:EEzy3Q==,iv:ZNj4W2NrhDivCKRI2tA/x0ud0HJPKdb8oURtNRsqHco=,tag:NI2NcynI+sK5C0qsfOdbng==,type:str]
    etcd: {}
    backup:
        #ENC[AES256_GCM,data:ekALjUYM6RbzMss=,iv:p2xptn7bB1gcjUZp6qQk+N2bltCrvVt0/h5cuEmqI6c=,tag:ewbnC/zVHkxL7ENfVlJ9fA==,type:comment]
        store:
            provider: ENC[AES256_GCM,data:89Y=,iv:guMZzZ1D0tllGYG8cI3ZDLn1xOJ2kvXkyzLQqqw11Jc=,tag:ykM8+AJwly/OPa/wY1j+LQ==,type:str]
            container: ENC[AES256_GCM,data:HejRai5XnQ==,iv:A03dtCDqbr5Cen2oLzXOwnAjlvkk84FGL44l8j+edYQ=,tag:qrjShPCsU1F5O35Oi7qa3w==,type:str]
            prefix: ENC[AES256_GCM,data:lDJr5ypry2mW,iv:GfrvLujFM6X6cD43TInORG9euSDVm/9LzmzhkPiQki0=,tag:6xYlH3W/aUjuS/V58IMXjg==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBhSFpNa3kyeHk3dlcxYS9I
            Ky9xVHg0ZjliWUN1RGdyU2g1d1phQmgxUUFvCkVDV2NVaG5tN1R0MDVHWmJFcmlH
            eDEwSzQrdDg2MzkzTFZ1U0JjMFBuVU0KLS0tIC9ISjhGUEx5MHYvWHhWRHVQVHdE
            dXVJZEUrNGxBKzE1OXRoZTlFUXZHTXcK+D1BRf+xX1gdkW5hJMg+D2yh6W+i2rV0
            KoDJlLusmjQ74J6L7Hxbane1YTbxE0ERqx9Yn/5wjnZjV0pXxnq0cg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
    lastmodified: "2026-12-30T05:29:22Z"
    mac: ENC[AES256_GCM,data:rG7jn4lTHpZplUQ2CZQ7jdEgJXJcNa8/97GwOP8RNRIsXVQk8JmdOM6LtpEzJi8Jfu+VB7aSGUvh8NNPrCDZkW3z2vTRFObIRKMgQQnD2r4HqGJIy3VO4evI8rKgBhBD0BUybRxvENqG4ippB4tusfc+4kabK4AIMc8742CKY0M=,iv:RUsFygJwtcJ1J7k/inm9QgtVpqqanryENk3mMqg3Tdk=,tag:sqZVXxS2tL6fIkBYCaiMiQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
