# Prints the parts of a resource that clients depend on, that configure Sluice, or that Kubernetes cannot change in place.
def fields: paths(type != "object" and type != "array") as $path | "\($path | map(tostring) | join("."))=\(getpath($path))";

select(.kind) | "\(.kind) \(.metadata.name) " + (
  "exists",
  (select(.kind == "Service") |
    (.spec.ports[] | "port \(.name) \(.port)/\(.protocol // "TCP") to \(.targetPort // .port)"),
    (.spec | del(.ports) | fields),
    (.metadata.annotations // {} | fields)),
  (select(.kind == "StatefulSet") | .spec | {replicas, selector, serviceName, podManagementPolicy, volumeClaimTemplates} | fields),
  (select(.kind == "NetworkPolicy") | .spec.ingress[] | "admits \(.ports[] | tojson) from \(.from | tojson)"),
  (select(.kind == "ConfigMap") | .data["sluice.yaml"] // empty | split("\n")[] | "configures \(.)"),
  (.spec.template.spec // empty | (.initContainers[]?, .containers[]) | "\(.name) " + ("runs \(.image)", "has argument \(.args[]?)"))
)
