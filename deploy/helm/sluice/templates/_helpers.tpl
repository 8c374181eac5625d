{{/* The name of the StatefulSet and of the clients' Service. Pods have it with a number, as the ids of their nodes. */}}
{{- define "sluice.name" -}}
{{- contains "sluice" .Release.Name | ternary .Release.Name (printf "%s-sluice" .Release.Name) -}}
{{- end }}

{{/* The name of the headless Service, under which every pod has its own. */}}
{{- define "sluice.nodes" -}}
{{ include "sluice.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "sluice.secret" -}}
{{ .Values.secret.existing | default (printf "%s-secret" (include "sluice.name" .)) }}
{{- end }}

{{- define "sluice.image" -}}
{{- with .Values.image }}{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}{{ end -}}
{{- end }}

{{- define "sluice.scheme" -}}
{{ .Values.tls.secret | empty | ternary "http" "https" }}
{{- end }}

{{- define "sluice.labels" -}}
app.kubernetes.io/name: sluice
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "sluice.selector" -}}
{{ include "sluice.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* (list $ SUFFIX) */}}
{{- define "sluice.metadata" -}}
{{- $ := first . -}}
name: {{ include "sluice.name" $ }}{{ last . }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "sluice.labels" $ | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
  helm.sh/chart: {{ printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The ConfigMap key of a settings file, whose path may have any characters. */}}
{{- define "sluice.settingsKey" -}}
{{ regexReplaceAll "[^A-Za-z0-9._-]" . "_" | trunc 200 }}-{{ sha256sum . | trunc 8 }}
{{- end }}

{{/* The UDP ports for devices, by name. */}}
{{- define "sluice.coapPorts" -}}
{{- range $name, $key := dict "coap" "listen" "coaps" "dtls_listen" }}
{{- with dig "coap" $key "" $.Values.config }}
{{ $name }}: {{ splitList ":" . | last }}
{{- end }}
{{- end }}
{{- end }}

{{/* The ports for devices, by name. */}}
{{- define "sluice.mqttPorts" -}}
{{- $secure := or .Values.tls.secret .Values.tls.devicesSecret -}}
{{- if or (not $secure) .Values.tls.plainMQTT }}
mqtt: 1883
{{- end }}
{{- if $secure }}
mqtts: 8883
{{- end }}
{{- range $name, $listen := dict "ws" (dig "mqtt" "websocket" "listen" "" .Values.config) "wss" (dig "mqtt" "websocket" "tls_listen" "" .Values.config) "shared" (dig "shared" "listen" "" .Values.config) }}
{{- if $listen }}
{{ $name }}: {{ splitList ":" $listen | last }}
{{- end }}
{{- end }}
{{- end }}

{{/* What all containers but the node's have in common. */}}
{{- define "sluice.tool" -}}
image: {{ .Values.image.tools | default (include "sluice.image" .) | quote }}
resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}
{{ include "sluice.container" . }}
{{- end }}

{{- define "sluice.container" -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* What the pods of nodes and of the Job have in common. */}}
{{- define "sluice.pod" -}}
enableServiceLinks: false
{{- with .Values.podSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ HOST...): the environment of client commands, which ask the first host that answers. */}}
{{- define "sluice.client" -}}
{{- $ := first . -}}
- name: SLUICE_API
  value: {{ range $i, $host := rest . }}{{ if $i }},{{ end }}{{ include "sluice.scheme" $ }}://{{ $host }}:8080{{ end }}
{{- if ne $.Values.api.anonymous "admin" }}
- name: SLUICE_TOKEN
  valueFrom: {secretKeyRef: {name: {{ include "sluice.secret" $ }}, key: admin-token}}
{{- end }}
{{- if $.Values.tls.secret }}
- name: SLUICE_API_CA
  value: /etc/sluice/tls/ca.crt
{{- end }}
{{- end }}

{{/* sluice.yaml. Nothing in it depends on the number of replicas: scaling restarts no node. */}}
{{- define "sluice.config" -}}
{{- $name := include "sluice.name" . -}}
{{- $nodes := include "sluice.nodes" . -}}
{{- $ports := include "sluice.mqttPorts" . | fromYaml -}}
{{- $seeds := list (printf "%s:7401" $nodes) -}}
{{- /* A node of a release that takes one address of a name finds the others by these. */ -}}
{{- range until 2 }}{{ $seeds = append $seeds (printf "%s-%d.%s:7401" $name . $nodes) }}{{ end -}}
{{- $cluster := dict "listen" "0.0.0.0:7400" "gossip" "0.0.0.0:7401" "seeds" $seeds -}}
{{- $mqtt := dict "listen" (hasKey $ports "mqtt" | ternary "0.0.0.0:1883" "") -}}
{{- $http := dict "listen" "0.0.0.0:8080" "auth" (dict "anonymous" .Values.api.anonymous) -}}
{{- if .Values.tls.secret -}}
  {{- $_ := set $cluster "tls" (dict "cert" "/etc/sluice/tls/tls.crt" "key" "/etc/sluice/tls/tls.key" "ca" "/etc/sluice/tls/ca.crt") -}}
  {{- $_ = set $http "tls" (dict "cert" "/etc/sluice/tls/tls.crt" "key" "/etc/sluice/tls/tls.key") -}}
{{- end -}}
{{- if hasKey $ports "mqtts" -}}
  {{- $dir := .Values.tls.devicesSecret | empty | ternary "/etc/sluice/tls" "/etc/sluice/devices-tls" -}}
  {{- $_ := set $mqtt "tls" (dict "listen" "0.0.0.0:8883" "cert" (print $dir "/tls.crt") "key" (print $dir "/tls.key")) -}}
{{- end -}}
{{- mergeOverwrite (deepCopy (.Values.config | default dict)) (dict "cluster" $cluster "mqtt" $mqtt "http" $http) | toYaml -}}
{{- end }}
