# `manifests/release` packs this chart, with the manifests of the other folders in it.
apiVersion: v2
name: etcd-warden
description: Keeps etcd clusters on Kubernetes safe. It checks their manifests, and runs them.
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.30.0-0"
keywords: [etcd, admission, webhook, operator]
