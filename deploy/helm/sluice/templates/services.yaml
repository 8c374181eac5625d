{{- $ports := include "sluice.mqttPorts" . | fromYaml -}}
# The names by which nodes find each other, before any is ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "sluice.metadata" (list . "-nodes") | nindent 2 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "sluice.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 8080}
    - {name: cluster, port: 7400}
    - {name: gossip, port: 7401}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "sluice.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if .Values.service.zoneLocal }}
  trafficDistribution: PreferClose
  {{- end }}
  selector: {{- include "sluice.selector" . | nindent 4 }}
  ports:
    {{- range $name, $number := $ports }}
    - {name: {{ $name }}, port: {{ $number }}}
    {{- end }}
    {{- range $port, $number := include "sluice.coapPorts" $ | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, protocol: UDP}
    {{- end }}
    - {name: http, port: 8080}
{{- with .Values.devicesService }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "sluice.metadata" (list $ "-devices") | nindent 2 }}
  {{- with include "sluice.balancerAnnotations" $ }}
  annotations: {{- . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .type }}
  externalTrafficPolicy: {{ .externalTrafficPolicy }}
  {{- with .loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  selector: {{- include "sluice.selector" $ | nindent 4 }}
  ports:
    {{- range $name, $number := $ports }}
    - {name: {{ $name }}, port: {{ eq $name "shared" | ternary 443 $number }}, targetPort: {{ $number }}}
    {{- end }}
    {{- if eq (include "sluice.coapService" $) "shared" }}
    {{- range $port, $number := include "sluice.coapPorts" $ | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, protocol: UDP}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
