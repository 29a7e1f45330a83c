# A suite as an indexed job, and its merge (Kubernetes 1.29 or later). Yours: an image with kafkasim on its PATH and scenarios in
# /suite/scenarios, and a ReadWriteMany claim called kafkasim-out, without the shard-* directories of an earlier suite.
#
#   kubectl apply -f kubernetes.yml -l step=suite
#   kubectl wait job/kafkasim-suite --for=condition=complete --timeout=2h
#   kubectl apply -f kubernetes.yml -l step=merge       # however that has ended
#   kubectl logs -f job/kafkasim-merge
apiVersion: batch/v1
kind: Job
metadata:
  name: kafkasim-suite
  labels: { step: suite }
spec:
  completionMode: Indexed
  completions: 100
  parallelism: 20
  backoffLimitPerIndex: 3
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: suite
          image: example.org/kafkasim:1
          workingDir: /suite
          command: [sh, -c]
          # Exit codes up to 3 are verdicts, and for the merge to tell; only a shard that did not get there is tried again.
          args:
            - kafkasim suite ./scenarios --seeds 1..1000 -j 4 --shard auto/100 || [ $? -le 3 ]
          resources:
            requests: { cpu: 4, memory: 2Gi }
          volumeMounts: [{ name: out, mountPath: /suite/kafkasim-out }]
      volumes: [{ name: out, persistentVolumeClaim: { claimName: kafkasim-out } }]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: kafkasim-merge
  labels: { step: merge }
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: merge
          image: example.org/kafkasim:1
          workingDir: /suite
          command: [sh, -c]
          args:
            - kafkasim merge kafkasim-out --junit kafkasim-out/junit.xml
          volumeMounts: [{ name: out, mountPath: /suite/kafkasim-out }]
      volumes: [{ name: out, persistentVolumeClaim: { claimName: kafkasim-out } }]
