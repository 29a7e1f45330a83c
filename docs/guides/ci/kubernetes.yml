# A suite as an indexed job, and its merge (Kubernetes 1.29 or later). kubernetes.sh runs the three jobs in order.
#
# You provide a ReadWriteMany claim called kafkasim-out, to which user 1000 can write, and an image with your scenarios.
# Build the image of kafkasim once for each revision, keep it in your registry, and copy your scenarios on top of it:
#
#   docker build --tag example.org/kafkasim:REVISION URL#REVISION
#
#   FROM example.org/kafkasim:REVISION
#   COPY scenarios /suite/scenarios
apiVersion: batch/v1
kind: Job
metadata:
  name: kafkasim-clean
  labels: { step: clean }
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: clean
          image: example.org/my-scenarios:1
          workingDir: /suite
          command: [sh, -c]
          # The merge must not use an old result of a shard that never starts.
          args:
            - rm -rf kafkasim-out/shard-* kafkasim-out/suite.json kafkasim-out/junit.xml
          volumeMounts: [{ name: out, mountPath: /suite/kafkasim-out }]
      volumes: [{ name: out, persistentVolumeClaim: { claimName: kafkasim-out } }]
---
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
          image: example.org/my-scenarios:1
          workingDir: /suite
          command: [sh, -c]
          # Exit codes up to 3 are verdicts, which the merge reports. Only a shard with another exit code is tried again.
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
          image: example.org/my-scenarios:1
          workingDir: /suite
          command: [sh, -c]
          args:
            - kafkasim merge kafkasim-out --junit kafkasim-out/junit.xml
          volumeMounts: [{ name: out, mountPath: /suite/kafkasim-out }]
      volumes: [{ name: out, persistentVolumeClaim: { claimName: kafkasim-out } }]
