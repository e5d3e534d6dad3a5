# What the scenario about undo deletes.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  names: {kind: Widget, plural: widgets}
  scope: Namespaced
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: store}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: store}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web}]}
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: store}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Secret, metadata: {name: password, namespace: store}, stringData: {it: hidden}}
---
{apiVersion: v1, kind: Secret, metadata: {name: elsewhere, namespace: default}, stringData: {it: other}}
---
{apiVersion: example.com/v1, kind: Widget, metadata: {name: blue, namespace: store}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: held, namespace: store, finalizers: [example.com/hold]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: leaving, namespace: store, finalizers: [example.com/hold]}}
