# Sluice from a git repository that has this chart and your values: docs/getting-started/kubernetes.md#argo-cd.
# Set repoURL and targetRevision to your copy and its branch, then: kubectl apply -f deploy/argocd/application.yaml
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: sluice
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://github.com/sluice-iot/sluice.git
    targetRevision: v1.4.0
    path: deploy/helm/sluice
    helm:
      valueFiles: [../../argocd/values.yaml]
  destination:
    server: https://kubernetes.default.svc
    namespace: iot
  syncPolicy:
    # Neither the volumes nor the Secret are the application's: pruning or deleting it leaves them.
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true]
    retry: {limit: 10, backoff: {duration: 5s, factor: 2, maxDuration: 3m}}
