# A namespace as a strict platform has it. The policy gives each pod its user, as OpenShift does.
apiVersion: v1
kind: ResourceQuota
metadata: {name: all}
spec:
  hard: {limits.cpu: "20", limits.memory: 8Gi, requests.cpu: "2", requests.memory: 2Gi}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: users}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector: {matchLabels: {pod-security.kubernetes.io/enforce: restricted}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  matchConditions:
  - {name: without-a-user, expression: "!has(object.spec.securityContext.runAsUser)"}
  mutations:
  - patchType: ApplyConfiguration
    applyConfiguration:
      expression: >-
        Object{spec: Object.spec{securityContext: Object.spec.securityContext{runAsUser: 1000650000, fsGroup: 1000650000}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: users}
spec: {policyName: users}
