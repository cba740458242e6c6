# The same as prometheus.yml, for nodes with TLS whose rules apply. Prometheus needs the right `monitor`. As an administrator:
#
#   banyanctl role set monitor 'allow monitor'
#   banyanctl user set prometheus --role monitor --no-password
#   banyanctl token create --for prometheus --allow monitor > banyan.token
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: banyan
    scheme: https
    tls_config:
      ca_file: ca.crt # the authority of the nodes' certificates; leave it out if the system knows it
    authorization:
      credentials_file: banyan.token # read again for each request: a new token needs no restart
    static_configs:
      - targets: ["localhost:8443", "localhost:8444", "localhost:8445"]
