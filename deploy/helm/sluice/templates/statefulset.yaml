{{- include "sluice.checks" . -}}
{{- $name := include "sluice.name" . -}}
{{- $secret := include "sluice.secret" . -}}
{{- $ports := include "sluice.mqttPorts" . | fromYaml -}}
{{- $scheme := include "sluice.scheme" . | upper -}}
{{- $spread := gt (int .Values.zones.minimum) 1 -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "sluice.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready without a second one, so none may wait for another to be started.
  podManagementPolicy: Parallel
  minReadySeconds: {{ include "sluice.minReadySeconds" . }}
  selector:
    matchLabels: {{- include "sluice.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "sluice.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "sluice.config" . | sha256sum }}
        kubectl.kubernetes.io/default-container: sluice
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "sluice.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      # An upper bound: a stop takes seconds, unless the node has something to wait for.
      terminationGracePeriodSeconds: {{ add .Values.stop.quorumWaitSeconds .Values.stop.leaveWaitSeconds 60 }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        # A zone that is lost does not count, or the pods of the others could not be scheduled again meanwhile.
        - topologyKey: {{ .Values.zones.key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $spread | ternary "DoNotSchedule" "ScheduleAnyway" }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "sluice.selector" . | nindent 14 }}
        {{- if ne .Values.zones.key "kubernetes.io/hostname" }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "sluice.selector" . | nindent 14 }}
        {{- end }}
      initContainers:
        - name: prepare
          {{- include "sluice.tool" . | nindent 10 }}
          args:
            - kubernetes
            - prepare
            - /etc/sluice/chart/sluice.yaml
            - /run/sluice/sluice.yaml
            - --zone-key={{ .Values.zones.key }}
            {{- if not $spread }}
            - --default-zone=default
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.key }}']"}}
            {{- include "sluice.client" (list . (printf "%s.%s.svc" $name .Release.Namespace)) | nindent 12 }}
          volumeMounts:
            - {name: chart, mountPath: /etc/sluice/chart, readOnly: true}
            - {name: config, mountPath: /run/sluice}
            - {name: data, mountPath: /var/lib/sluice}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/sluice/tls, readOnly: true}
            {{- end }}
      containers:
        - name: sluice
          image: {{ include "sluice.image" . | quote }}
          {{- include "sluice.container" . | nindent 10 }}
          args: [node, --config, /run/sluice/sluice.yaml]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Nodes find each other by name, and then tell each other their addresses: no cache of a name server
            # delays a restart, and a cluster that runs needs none. The brackets are for IPv6.
            - name: SLUICE_CLUSTER_ADVERTISE
              value: "[$(POD_IP)]:7400"
            - name: SLUICE_MQTT_ADVERTISE
              value: $(POD_NAME).{{ include "sluice.nodes" . }}:{{ $ports.mqtt | default $ports.mqtts }}
            - name: SLUICE_HTTP_ADVERTISE
              value: $(POD_NAME).{{ include "sluice.nodes" . }}:8080
            - name: SLUICE_CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: cluster-secret}}
            - name: SLUICE_CLUSTER_OTHER_SECRET
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: other-secret, optional: true}}
            {{- if ne .Values.api.anonymous "admin" }}
            - name: SLUICE_HTTP_AUTH_ADMIN_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: admin-token}}
            - name: SLUICE_HTTP_AUTH_VIEWER_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: viewer-token, optional: true}}
            {{- end }}
            {{- with .Values.database.secret }}
            - name: SLUICE_STORE_DATABASE
              valueFrom: {secretKeyRef: {name: {{ . }}, key: {{ $.Values.database.key | quote }}}}
            {{- end }}
            {{- include "sluice.client" (list . "localhost") | nindent 12 }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $port, $number := $ports }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            {{- range $port, $number := include "sluice.coapPorts" $ | fromYaml }}
            - {name: {{ $port }}, containerPort: {{ $number }}, protocol: UDP}
            {{- end }}
            - {name: http, containerPort: 8080}
            - {name: cluster, containerPort: 7400}
            - {name: gossip, containerPort: 7401}
            - {name: gossip-udp, containerPort: 7401, protocol: UDP}
          startupProbe:
            httpGet: {path: {{ .Values.probes.startup | quote }}, port: http, scheme: {{ $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 86400 # it may wait for a quorum, or copy a disk: a restart helps with neither
          readinessProbe:
            httpGet:
              path: {{ .Values.probes.readiness | quote }}
              port: http
              scheme: {{ $scheme }}
              # A rolling update waits for each restarted pod, so an unfit one must be ready until the update ends.
              httpHeaders: [{name: Sluice-Fitness-Grace, value: 15m}]
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: {{ .Values.probes.liveness | quote }}, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 45
          lifecycle:
            preStop:
              exec:
                command: [/sluice, kubernetes, stop, --quorum-wait={{ int .Values.stop.quorumWaitSeconds }}s, --leave-wait={{ int .Values.stop.leaveWaitSeconds }}s]
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /run/sluice, readOnly: true}
            - {name: data, mountPath: /var/lib/sluice}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/sluice/tls, readOnly: true}
            {{- end }}
            {{- if .Values.tls.devicesSecret }}
            - {name: devices-tls, mountPath: /etc/sluice/devices-tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: chart, configMap: {name: {{ $name }}}}
        - {name: config, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        {{- with .Values.tls.secret }}
        - {name: tls, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- with .Values.tls.devicesSecret }}
        - {name: devices-tls, secret: {secretName: {{ . }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.volume.size }}}}
