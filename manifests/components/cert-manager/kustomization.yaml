# Certificates from cert-manager instead of the server's own: cert-manager issues and renews the serving certificate
# into a Secret, and its cainjector keeps caBundle. The server then needs no right on Secrets, Leases or registrations.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- issuers.yaml
patches:
- path: files.yaml
# One file each: kubectl 1.30 reads only one patch from a file.
- path: mutating.yaml
- path: validating.yaml
- target:
    labelSelector: etcd-warden.dev/certificates=self-managed
  patch: |-
    $patch: delete
    apiVersion: v1
    kind: Any
    metadata:
      name: any
