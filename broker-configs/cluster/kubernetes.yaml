# Three to ten nodes: kubectl apply -f kubernetes.yaml
# The image is made by the Containerfile beside this file. Load it into your cluster first, such as with
# `kind load docker-image localhost/twinboard:local`, or push it to a registry and change `image`.
apiVersion: v1
kind: Secret
metadata:
  name: twinboard
stringData:
  broker.conf: |
    listener 1883
    allow_anonymous true
    listener 8080
    protocol http_api
    cluster_seeds twinboard-nodes
---
# The name with the addresses of all nodes. A new node needs the others before it is ready itself.
apiVersion: v1
kind: Service
metadata:
  name: twinboard-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: twinboard
  ports:
    - name: gossip
      port: 7946
      protocol: UDP
---
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: twinboard
spec:
  # A client comes back to the same node, so that its session need not move.
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP:
      timeoutSeconds: 86400
  selector:
    app: twinboard
  ports:
    - name: mqtt
      port: 1883
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: twinboard
spec:
  selector:
    matchLabels:
      app: twinboard
  template:
    metadata:
      labels:
        app: twinboard
    spec:
      containers:
        - name: broker
          image: localhost/twinboard:local
          imagePullPolicy: IfNotPresent
          ports:
            - name: mqtt
              containerPort: 1883
            - name: http
              containerPort: 8080
            - name: gossip
              containerPort: 7946
              protocol: UDP
          readinessProbe:
            httpGet:
              path: /health
              port: http
          livenessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: 250m
              memory: 128Mi
          volumeMounts:
            - name: conf
              mountPath: /etc/twinboard
              readOnly: true
      volumes:
        - name: conf
          secret:
            secretName: twinboard
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: twinboard
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: twinboard
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 70
