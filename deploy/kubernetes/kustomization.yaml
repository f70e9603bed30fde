# Workers, one beat, the job manager, Flower and a Redis for trying it out, in the namespace shop:
#
#   cp secret.example.yaml secret.yaml      # and write your passwords and keys into it
#   kubectl apply -k .
#
# First build and push the two images of your own that are listed below.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop
resources:
  - namespace.yaml
  - settings.yaml
  - secret.yaml
  - redis.yaml
  - worker.yaml
  - beat.yaml
  - manager.yaml
  - flower.yaml
  - network.yaml
  # With KEDA and Prometheus, replace this with scaling.yaml.
  - hpa.yaml
images:
  # Your project, from the Dockerfile that `celeriac init` writes.
  - name: shop
    newName: registry.example.com/shop
    newTag: '1'
  # From flower.Dockerfile in celeriac's checkout.
  - name: celeriac-flower
    newName: registry.example.com/celeriac-flower
    newTag: '1'
  - name: redis
    newTag: 8-alpine
