apiVersion: druid.gardener.cloud/v1alpha1
kind: Etcd
metadata:
    name: main
    namespace: shop
spec:
    replicas: ENC[AES256_GCM,data:qw==,iv:aFNzlgXzoDn1Ubs6uRPZJlDNgA0L6Y7P9q0IcHJgztU=,tag:MgVyHpV+Vhmczyy7nBcXQg==,type:int]
    labels:
        app: main
    etcd: {}
    backup:
        # the bucket
        store:
            provider: S3
            container: ENC[AES256_GCM,data:Q0eiQrZXyQ==,iv:3AeDIx/aHV69B3lvM9xpssJv+Bfk8+Rm51Jlm+0r9Io=,tag:9frhh6g094pKnUrzdb5u6A==,type:str]
            prefix: shop/main
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBKUkliaG1KdUY0TzY3eXkw
            emZYSE43d05UZVB2L0lleGtLUzBxN0MrblFVCmxzdVNaMjF5MzVWd3pINGtUL3Y5
            MnhwWXhIdDdDMjlLRVRPWEdkNU50S3cKLS0tIERoVWFlS3lISWxjRnA1cG5qMU9y
            ZTZwU2N3NHZHV3NqdFhYblhXZ2FtZ1UK2nANA7kHKw2gouSEC1D7H/ePfFhqR6ho
            ctl3inR10GyyOnQGT6O3ekatYU/41N978WE/4G6VPZ86DaVB7os6ig==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
    encrypted_regex: ^(container|replicas)$
    lastmodified: "2026-12-30T05:29:22Z"
    mac: ENC[AES256_GCM,data:CodfTCZ/lE0ZApUIpZ/5x8/aV+1koi5B6oY+cjO9/QfGswNTQ3YFpnVA+gTGusvcdV4HIZCFT7MpFgn/yWMR2HQxGzXXbCATaS1MIZpRF2Y0DwdTEcgD4eBlyiNzOnUKwfv1cZtxpSq3IUsO/FcXQh1/GOTka45wNVgAmmKqQ80=,iv:uHQ5fewU3sTUK5VRl5p9XxoAo2bWLiR63feKIGkG7w0=,tag:kz0rrkts0K06a5nqnIjv+g==,type:str]
    version: 3.13.1
