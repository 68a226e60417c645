# Automatic certificate renewal with a private CA and DNS-01 challenges, and an in-cluster source.
secretsKey: {existingSecret: my-keys}
acme: {directories: ["https://ca.example.com:9000/acme/directory", "https://acme-v02.api.letsencrypt.org/directory"]}
sources:
  inClusterTenants: [default]
  networks: [10.0.0.0/8, 10.1.2.3, "10.1.2.3:81", "192.168.1.5/32:8500", "192.168.1.0/24:8500-8503", "fd00::/8", "fd00::/8:53", "fd00::1", "[fd00::1]:80-81"]
networkPolicy:
  acme: {port: 9000, to: [{ipBlock: {cidr: 192.0.2.0/24}}]}
