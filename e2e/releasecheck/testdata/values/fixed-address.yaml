# MQTT and CoAP share one address and one DNS name.
image: {repository: registry.example.net/sluice, tag: current}
config: {coap: {dtls_listen: "0.0.0.0:5684"}}
devicesService:
  enabled: true
  coap: shared
  annotations:
    external-dns.alpha.kubernetes.io/hostname: devices.example.net
    metallb.io/loadBalancerIPs: 192.0.2.7
