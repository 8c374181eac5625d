{{- if .Values.dashboards.enabled -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "sluice.metadata" (list . "-dashboards") | nindent 2 }}
    {{- with .Values.dashboards.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.dashboards.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
  sluice-{{ base $path }}: {{ $.Files.Get $path | toJson }}
  {{- else }}
  {{- fail "files/dashboards is a symlink to deploy/grafana/dashboards: use a checkout with symlinks, or a chart built by helm package" }}
  {{- end }}
{{- end }}
