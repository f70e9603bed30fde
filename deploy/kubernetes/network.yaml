# Anyone who can reach Redis can run and stop tasks, so only pods labelled `redis: client` may connect. Your Python
# producers and workers need the label too. KEDA's operator may also connect, to read queue lengths
# (docs/run/deploying.md).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: redis
spec:
  podSelector: { matchLabels: { app: redis } }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: { matchLabels: { redis: client } }
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: keda } }
          podSelector: { matchLabels: { app: keda-operator } }
      ports: [{ port: 6379 }]
---
# Probes and metrics have no authentication, so only Prometheus may connect. The kubelet's probes are always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: worker
spec:
  podSelector: { matchLabels: { app: worker } }
  policyTypes: [Ingress]
  ingress:
    - from: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
      ports: [{ port: probes }]
