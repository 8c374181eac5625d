{{- $settings := .Values.settings | default dict -}}
{{- $files := dict -}}
{{- range $path, $_ := .Files.Glob "settings/**" }}
{{- if not (hasPrefix "." (base $path)) }}{{ $_ := set $files (trimPrefix "settings/" $path) ($.Files.Get $path) }}{{ end }}
{{- end }}
{{- range $name, $text := $settings.files }}{{ $_ := set $files (regexMatch "\\.(ya?ml|json)$" $name | ternary $name (print $name ".yaml")) $text }}{{ end }}
{{- if and $files .Values.replicas .Values.init }}
{{- $name := include "sluice.name" . }}
{{- $client := include "sluice.client" (list . (printf "%s.%s.svc" $name .Release.Namespace)) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "sluice.metadata" (list . "-settings") | nindent 2 }}
  annotations:
    checksum/options: {{ toJson $settings | sha256sum }} # Argo CD does not notice a change of a hook alone
data:
  {{- range $path, $text := $files }}
  {{ include "sluice.settingsKey" $path }}: {{ toJson $text }}
  {{- end }}
---
# A hook, so that an invalid file fails the release, and every upgrade or sync reverts manual changes.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "sluice.metadata" (list . "-settings") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 2
  template:
    metadata:
      labels:
        {{- include "sluice.labels" . | nindent 8 }}
        app.kubernetes.io/component: settings
    spec:
      {{- include "sluice.pod" . | nindent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      initContainers:
        - name: wait
          {{- include "sluice.tool" . | nindent 10 }}
          args: [probe, ready, --wait=1h]
          env: {{- $client | nindent 12 }}
          {{- if .Values.tls.secret }}
          volumeMounts:
            - {name: tls, mountPath: /etc/sluice/tls, readOnly: true}
          {{- end }}
      containers:
        - name: apply
          {{- include "sluice.tool" . | nindent 10 }}
          args: [apply, --file=/settings{{ with $settings.owner }}, --owner={{ . }}, --take-over=none{{ end }}{{ range $settings.prune }}, --prune-kinds={{ . }}{{ end }}{{ if $settings.confirm }}, --confirm{{ end }}]
          env: {{- $client | nindent 12 }}
          {{- with $settings.secret }}
          envFrom: [{secretRef: {name: {{ . }}}}]
          {{- end }}
          volumeMounts:
            - {name: settings, mountPath: /settings, readOnly: true}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/sluice/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: settings
          configMap:
            name: {{ $name }}-settings
            items:
              {{- range $path, $_ := $files }}
              - {key: {{ include "sluice.settingsKey" $path }}, path: {{ toJson $path }}}
              {{- end }}
        {{- with .Values.tls.secret }}
        - {name: tls, secret: {secretName: {{ . }}, items: [{key: ca.crt, path: ca.crt}]}}
        {{- end }}
{{- end }}
