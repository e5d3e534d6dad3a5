apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: etcd-warden
  annotations:
    cert-manager.io/inject-ca-from: etcd-warden/etcd-warden
