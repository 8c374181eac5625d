# Four generators of sluice bench load: see docs/guides/load-testing.md. Set the image's tag and both addresses.
apiVersion: batch/v1
kind: Job
metadata:
  name: sluice-load
spec:
  completionMode: Indexed
  completions: 4   # equal to parallelism and --generators
  parallelism: 4
  backoffLimitPerIndex: 0   # a failed check neither repeats its generator nor stops the others
  template:
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      containers:
        - name: generator
          image: ghcr.io/sluice-iot/sluice:VERSION
          args:
            - bench
            - load
            - run
            - /fleet/fleet.yaml
            - --generators=4
            - --broker=sluice.default.svc:8883
            - --mqtt-ca=/fleet/ca.pem
            - --api=https://sluice.default.svc:8080
            - --api-ca=/fleet/ca.pem
            - --json
          env:
            - name: SLUICE_TOKEN
              valueFrom:
                secretKeyRef: {name: sluice-load, key: token}
          resources:
            requests: {cpu: "1", memory: 1Gi}
          volumeMounts:
            - {name: fleet, mountPath: /fleet, readOnly: true}
      volumes:
        - name: fleet
          configMap: {name: sluice-load}
