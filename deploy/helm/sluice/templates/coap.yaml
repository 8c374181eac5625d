{{- $ports := include "sluice.coapPorts" . | fromYaml -}}
{{- with .Values.devicesService }}
{{- if eq (include "sluice.coapService" $) "separate" }}
{{- $aws := "service.beta.kubernetes.io/aws-load-balancer-" }}
{{- $own := .coapAnnotations | default dict }}
{{- /* The annotations of MQTT are inherited, so that an internal load balancer gets no public sibling. */}}
{{- $annotations := omit .annotations (print $aws "proxy-protocol") (print $aws "name") }}
{{- $given := mergeOverwrite (dict) $annotations $own }}
{{- $controller := get $given (print $aws "type") }}
{{- $targets := get $given (print $aws "nlb-target-type") }}
{{- if eq .type "LoadBalancer" }}
{{- $_ := set $annotations (print $aws "target-group-attributes") "stickiness.enabled=true,stickiness.type=source_ip" }}
{{- /* An IP target would be checked by TCP on its UDP port. Nodes are checked on healthCheckNodePort. */}}
{{- if or (eq $targets "ip") (eq $controller "nlb-ip") }}
{{- $_ := set $annotations (print $aws "healthcheck-protocol") (include "sluice.scheme" $) }}
{{- $_ := set $annotations (print $aws "healthcheck-port") "8080" }}
{{- $_ := set $annotations (print $aws "healthcheck-path") $.Values.probes.readiness }}
{{- end }}
{{- end }}
{{- range $key, $value := $own }}
{{- if $value }}{{ $_ := set $annotations $key $value }}{{ else }}{{ $_ := unset $annotations $key }}{{ end }}
{{- end }}
# Some controllers create no load balancer for a Service that mixes protocols.
apiVersion: v1
kind: Service
metadata:
  {{- include "sluice.metadata" (list $ "-coap") | nindent 2 }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .type }}
  # A DTLS session exists on one node, which the address of the device must select.
  externalTrafficPolicy: Local
  {{- if ne $controller "nlb" }}{{/* The default controller of EKS refuses any affinity. */}}
  sessionAffinity: ClientIP
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
  {{- end }}
  {{- with .loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  selector: {{- include "sluice.selector" $ | nindent 4 }}
  ports:
    {{- range $name, $number := $ports }}
    - {name: {{ $name }}, port: {{ $number }}, protocol: UDP}
    {{- end }}
{{- end }}
{{- end }}
