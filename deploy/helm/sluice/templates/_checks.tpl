{{/* What values.schema.json cannot say, or not with a remedy. */}}
{{- define "sluice.checks" -}}
{{- $name := include "sluice.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- if not .Values.image.repository -}}
  {{- fail "image.repository is empty: build the image with make image, push it to your registry, and set its repository here" -}}
{{- end -}}
{{- if or (gt (len $name) 47) (not (regexMatch "^[a-z][a-z0-9-]*$" $name)) -}}
  {{- fail (printf "%s is not a valid Service and Job name: use a release name of at most 40 letters, digits and dashes that begins with a letter" $name) -}}
{{- end -}}
{{- if and $replicas (lt $replicas (int .Values.zones.minimum)) -}}
  {{- fail (printf "%d replicas cannot span %d zones: raise replicas, or for a trial set zones.minimum to 1" $replicas (int .Values.zones.minimum)) -}}
{{- end -}}

{{- $pod := "the chart sets it for each pod" -}}
{{- $port := "the chart sets it: see tls, service and devicesService" -}}
{{- $secret := "it would be exposed in a ConfigMap: put it in a Secret and reference that in" -}}
{{- range $key, $why := dict "node" $pod "cluster.listen" $pod "cluster.gossip" $pod "cluster.advertise" $pod "cluster.gossip_advertise" $pod "cluster.seeds" $pod
    "mqtt.advertise" $pod "http.advertise" $pod "mqtt.listen" $port "mqtt.tls.listen" $port "http.listen" $port
    "cluster.tls" "use tls.secret" "http.tls.cert" "use tls.secret" "mqtt.tls.cert" "use tls.secret or tls.devicesSecret" "http.auth.anonymous" "use api.anonymous"
    "cluster.secret" (print $secret " secret.existing") "cluster.other_secret" (print $secret " env")
    "http.auth.admin_token" (print $secret " secret.existing") "http.auth.viewer_token" (print $secret " secret.existing")
    "store.database" (print $secret " database.secret") "archive.secret_key" (print $secret " env") "bucket.secret_key" (print $secret " env")
    "http.auth.oidc.client_secret" (print $secret " env")
    "firmware.bucket.secret_key" (print $secret " env") "wal.encryption.key" (print $secret " env") "alerts.webhook.secret" (print $secret " env") -}}
  {{- $at := $.Values.config -}}
  {{- $found := true -}}
  {{- range splitList "." $key -}}
    {{- if and $found (kindIs "map" $at) (hasKey $at .) }}{{ $at = get $at . }}{{ else }}{{ $found = false }}{{ end -}}
  {{- end -}}
  {{- if $found }}{{ fail (printf "config.%s must not be set, %s" $key $why) }}{{ end -}}
{{- end -}}
{{- if eq (dig "http" "tls" "client_auth" "" .Values.config) "required" -}}
  {{- fail "config.http.tls.client_auth is set to required, but Kubernetes probes have no client certificate: use optional, with api.anonymous none" -}}
{{- end -}}

{{- /* Scaling in takes the pods with the highest numbers. Where Helm may not look (Argo CD), they refuse to leave. */ -}}
{{- $now := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int -}}
{{- if and $replicas (lt $replicas $now) -}}
  {{- if lt $replicas (min $now 3) -}}
    {{- fail (printf "%d nodes cannot hold three replicas of each shard: keep at least 3. To pause the cluster, set replicas to 0" $replicas) -}}
  {{- end -}}
  {{- $all := dict -}}
  {{- $left := dict -}}
  {{- range $i := until $now -}}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $i) -}}
    {{- $zone := dig "metadata" "labels" $.Values.zones.key "" $pod -}}
    {{- $machine := dig "spec" "nodeName" "" $pod -}}
    {{- if and $machine (not $zone) $.Values.zones.readNodes -}}
      {{- $zone = dig "metadata" "labels" $.Values.zones.key "" (lookup "v1" "Node" "" $machine) -}}
    {{- end -}}
    {{- if $zone -}}
      {{- $_ := set $all $zone true -}}
      {{- if lt $i $replicas }}{{ $_ = set $left $zone true }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- if lt (len $left) (min (len $all) 3) -}}
    {{- fail (printf "the first %d pods run in %d of %d zones (%s): keep more replicas, or the loss of a zone would stop the cluster" $replicas (len $left) (len $all) (keys $left | sortAlpha | join ", ")) -}}
  {{- end -}}
{{- end -}}
{{- end }}
