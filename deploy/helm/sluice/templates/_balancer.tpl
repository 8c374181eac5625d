{{/* Not empty if an NLB sends the devices' connections straight to the pods. */}}
{{- define "sluice.ipTargets" -}}
{{- with .Values.devicesService -}}
{{- if and .enabled (eq .type "LoadBalancer") -}}
  {{- $aws := "service.beta.kubernetes.io/aws-load-balancer-" -}}
  {{- $targets := get .annotations (print $aws "nlb-target-type") -}}
  {{- $autoMode := and (eq .loadBalancerClass "eks.amazonaws.com/nlb") (not $targets) -}}
  {{- if or (eq $targets "ip") (eq (get .annotations (print $aws "type")) "nlb-ip") $autoMode }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
The pause between pods in a rolling update. An IP target gets traffic up to five minutes after its pod is ready, unless the
controller's readiness gate holds the pod back. Without either, all pods are replaced before the first one serves devices.
Kubernetes ignores the pause before 1.34 (kubernetes/kubernetes#119234). From 1.37, it deletes all pods at once that have been ready
for less than the pause (#137666).
*/}}
{{- define "sluice.minReadySeconds" -}}
{{- $gate := .Values.devicesService.readinessGate | default "auto" -}}
{{- $unsafe := and (include "sluice.ipTargets" .) (ne $gate "assumed") -}}
{{- $autoMode := eq .Values.devicesService.loadBalancerClass "eks.amazonaws.com/nlb" -}}
{{- $label := print ($autoMode | ternary "eks.amazonaws.com" "elbv2.k8s.aws") "/pod-readiness-gate-inject" -}}
{{- if and $unsafe (ne $gate "none") -}}
  {{- /* Argo CD and helm template see no namespace. */ -}}
  {{- with lookup "v1" "Namespace" "" .Release.Namespace -}}
    {{- if eq (dig "metadata" "labels" $label "" .) "enabled" -}}
      {{- $unsafe = false -}}
    {{- else if eq $gate "required" -}}
      {{- fail (printf "with IP targets, an update can replace all pods before the load balancer serves the first: run kubectl label namespace %s %s=enabled" $.Release.Namespace $label) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and $unsafe (not (semverCompare ">=1.34.0-0 <1.37.0-0" .Capabilities.KubeVersion.Version)) -}}
  {{- fail (printf "with IP targets, an update on Kubernetes %s needs the readiness gate: run kubectl label namespace %s %s=enabled. If Helm cannot see the namespace, as under Argo CD, then set devicesService.readinessGate=assumed" .Capabilities.KubeVersion.Version .Release.Namespace $label) -}}
{{- end -}}
{{- if $unsafe }}{{ max 300 .Values.minReadySeconds }}{{ else }}{{ .Values.minReadySeconds }}{{ end -}}
{{- end -}}

{{/* The annotations of the Service for devices. Each cloud ignores those of the others, and those of the user win. */}}
{{- define "sluice.balancerAnnotations" -}}
{{- $aws := "service.beta.kubernetes.io/aws-load-balancer-" -}}
{{- $service := .Values.devicesService -}}
{{- $annotations := dict -}}
{{- $own := get $service.annotations (print $aws "attributes") -}}
{{- $attributes := compact (list $own) -}}
{{- if eq $service.type "LoadBalancer" -}}
  {{- with int $service.idleTimeoutSeconds -}}
    {{- $timeout := printf "tcp.idle_timeout.seconds=%d" . -}}
    {{- range $name, $number := include "sluice.mqttPorts" $ | fromYaml -}}
      {{- $_ := set $annotations (printf "%slistener-attributes.TCP-%d" $aws (eq $name "shared" | ternary 443 (int $number))) $timeout -}}
    {{- end -}}
    {{- /* Every version of Azure's controller accepts 4 to 30 minutes. */ -}}
    {{- $_ := set $annotations "service.beta.kubernetes.io/azure-load-balancer-tcp-idle-timeout" (div (add . 59) 60 | max 4 | min 30 | toString) -}}
  {{- end -}}
  {{- $crossZone := print $aws "cross-zone-load-balancing-enabled" -}}
  {{- if and $service.crossZone (not (contains "cross_zone" $own)) (not (hasKey $service.annotations $crossZone)) -}}
    {{- $_ := set $annotations $crossZone "true" -}}
    {{- $attributes = append $attributes "load_balancing.cross_zone.enabled=true" -}}
  {{- end -}}
  {{- if and (include "sluice.ipTargets" .) (gt (int $service.balancerAddresses) 1) (not (contains "secondary_ips" $own)) -}}
    {{- $attributes = append $attributes (printf "secondary_ips.auto_assigned.per_subnet=%d" (sub $service.balancerAddresses 1)) -}}
  {{- end -}}
{{- end -}}
{{- $annotations = mergeOverwrite $annotations $service.annotations -}}
{{- with $attributes }}{{ $_ := set $annotations (print $aws "attributes") (join "," .) }}{{ end -}}
{{- with $annotations }}{{ toYaml . }}{{ end -}}
{{- end -}}
