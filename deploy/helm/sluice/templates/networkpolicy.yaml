{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "sluice.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "sluice.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400, protocol: TCP}, {port: 7401, protocol: TCP}, {port: 7401, protocol: UDP}]
      from:
        - podSelector:
            matchLabels: {{- include "sluice.selector" . | nindent 14 }}
    - ports: [{port: 8080, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- include "sluice.labels" . | nindent 14 }}
        {{- with .Values.networkPolicy.httpFrom }}{{ toYaml . | nindent 8 }}{{ end }}
    - ports:
        {{- range include "sluice.mqttPorts" . | fromYaml }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
        {{- range $port, $number := include "sluice.coapPorts" $ | fromYaml }}
        - {port: {{ $number }}, protocol: UDP}
        {{- end }}
      {{- with .Values.networkPolicy.mqttFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
