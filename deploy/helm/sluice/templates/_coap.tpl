{{/* Where external devices reach CoAP: "shared" with MQTT, "separate", or "" for nowhere. */}}
{{- define "sluice.coapService" -}}
{{- $service := .Values.devicesService -}}
{{- if and $service.enabled (include "sluice.coapPorts" . | fromYaml) -}}
  {{- $layout := $service.coap | default (include "sluice.installedCoapService" .) -}}
  {{- $keys := keys ($service.annotations | default dict) | join " " -}}
  {{- /* MetalLB and Cilium can give two Services one address on request. */ -}}
  {{- if not (or $layout (regexMatch "allow-shared-ip|sharing-key" $keys)) -}}
    {{- $address := "(?i)(hostname|dns-label-name|load-?balancer-?ip(s|v4|v6)?|[-/]ips|eip-allocations|ip(v4|v6)?-address(es)?|pip-name|load-?balancer-id)$" -}}
    {{- range $key, $_ := $service.annotations -}}
      {{- if and (regexMatch $address $key) (not (hasKey ($service.coapAnnotations | default dict) $key)) -}}
        {{- fail (printf "the Services for MQTT and CoAP would both claim %s: set devicesService.coap to shared for one Service, or to separate with another address in devicesService.coapAnnotations" $key) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- $layout | default "separate" -}}
{{- end -}}
{{- end }}

{{/* The layout of the installed release. It is empty without access to the cluster, as in helm template and Argo CD. */}}
{{- define "sluice.installedCoapService" -}}
{{- $name := include "sluice.name" . -}}
{{- $layout := "" -}}
{{- range dig "spec" "ports" list (lookup "v1" "Service" .Release.Namespace (print $name "-devices")) -}}
  {{- if eq (toString .protocol) "UDP" }}{{ $layout = "shared" }}{{ end -}}
{{- end -}}
{{- if lookup "v1" "Service" .Release.Namespace (print $name "-coap") }}{{ $layout = "separate" }}{{ end -}}
{{- $layout -}}
{{- end }}
