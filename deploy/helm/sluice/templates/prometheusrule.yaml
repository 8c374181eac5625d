{{- if .Values.prometheusRule.enabled -}}
{{- $group := (.Files.Get "files/rules.yaml" | fromYaml).groups | required "files/rules.yaml is a symlink to deploy/prometheus/rules.yaml: use a checkout with symlinks, or a chart built by helm package" | first -}}
{{- $rules := list -}}
{{- $alerts := list -}}
{{- range $group.rules -}}
{{- $alerts = append $alerts .alert -}}
{{- if not (has .alert $.Values.prometheusRule.without) }}{{ $rules = append $rules . }}{{ end -}}
{{- end -}}
{{- range .Values.prometheusRule.without -}}
{{- if not (has . $alerts) }}{{ fail (printf "prometheusRule.without: unknown alert %s, valid names are %s" . (compact $alerts | join ", ")) }}{{ end -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "sluice.metadata" (list . "") | nindent 2 }}
    {{- with .Values.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    - name: {{ $group.name }}
      rules: {{- toYaml $rules | nindent 8 }}
{{- end }}
