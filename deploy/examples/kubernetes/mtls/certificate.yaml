# Gives each proxy its own certificate. csi-driver renews it, and Envoy reloads it without a restart.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: public-envoy
  namespace: envoy-control
spec:
  template:
    spec:
      containers:
        - name: envoy
          env:
            - {name: BOOTSTRAP, value: /etc/envoy/bootstrap-tls.yaml}
          volumeMounts:
            - {name: certificate, mountPath: /run/envoy/certificate, readOnly: true}
            - {name: authority, mountPath: /run/envoy/authority, readOnly: true}
      volumes:
        - name: certificate
          csi:
            driver: csi.cert-manager.io
            readOnly: true
            volumeAttributes:
              csi.cert-manager.io/issuer-name: envoy-control-proxies
              csi.cert-manager.io/uri-sans: spiffe://ecp.internal/tenant/kubernetes/fleet/envoy-control.public/proxy/${POD_NAME}
              csi.cert-manager.io/key-usages: digital signature,client auth
              csi.cert-manager.io/duration: 720h
              csi.cert-manager.io/fs-group: "101"
        # The node CA's certificate, without its private key.
        - name: authority
          secret:
            secretName: envoy-control-nodes
            items: [{key: ca.crt, path: ca.crt}]
