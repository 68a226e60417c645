# Each alert fires on its condition and stays silent on near misses.
rule_files: [../../../../../deploy/monitoring/rules/controller.yaml, ../../../../../deploy/monitoring/rules/recording.yaml]
evaluation_interval: 1m
tests:
  - name: "GatewayControllerStalled fires"
    interval: 1m
    input_series:
      - series: 'up{job="ecp-gateway-controller", instance="a"}'
        values: '0x30'
      - series: 'up{job="ecp-gateway-controller", instance="b"}'
        values: '1x30'
      - series: 'ecp_controller_leader{job="ecp-gateway-controller", instance="b"}'
        values: '0x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayControllerStalled", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="GatewayControllerStalled"}'
            value: 1
  - name: "GatewayControllerStalled fires"
    interval: 1m
    input_series:
      - series: 'up{job="ecp-gateway-controller", instance="a"}'
        values: '1x30'
      - series: 'ecp_controller_leader{job="ecp-gateway-controller", instance="a"}'
        values: '1x30'
      - series: 'ecp_controller_errors_total{job="ecp-gateway-controller", instance="a", queue="endpoints"}'
        values: '0+6x30'
      - series: 'ecp_controller_reconciles_total{job="ecp-gateway-controller", instance="a", queue="endpoints"}'
        values: '0+7x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayControllerStalled", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="GatewayControllerStalled"}'
            value: 1
  - name: "GatewayControllerStalled stays silent: the standby is down, and a few attempts fail"
    interval: 1m
    input_series:
      - series: 'up{job="ecp-gateway-controller", instance="a"}'
        values: '1x30'
      - series: 'ecp_controller_leader{job="ecp-gateway-controller", instance="a"}'
        values: '1x30'
      - series: 'up{job="ecp-gateway-controller", instance="b"}'
        values: '0x30'
      - series: 'ecp_controller_errors_total{job="ecp-gateway-controller", instance="a", queue="endpoints"}'
        values: '0+6x30'
      - series: 'ecp_controller_reconciles_total{job="ecp-gateway-controller", instance="a", queue="endpoints"}'
        values: '0+60x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayControllerStalled", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "GatewayObjectHeld fires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_held_objects{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '2x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayObjectHeld", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="GatewayObjectHeld"}'
            value: 1
  - name: "GatewayObjectHeld stays silent: the object was fixed"
    interval: 1m
    input_series:
      - series: 'ecp_controller_held_objects{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '1x10 0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayObjectHeld", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "IngressBlocked fires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_blocked_ingresses{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '1x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="IngressBlocked", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="IngressBlocked"}'
            value: 1
  - name: "IngressBlocked stays silent: the Secret arrived after the Ingress"
    interval: 1m
    input_series:
      - series: 'ecp_controller_blocked_ingresses{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '1x2 0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="IngressBlocked", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "GatewayExtensionSkipped fires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_skipped_extensions{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '2x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayExtensionSkipped", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="GatewayExtensionSkipped"}'
            value: 1
  - name: "GatewayExtensionSkipped stays silent: the policy was replaced"
    interval: 1m
    input_series:
      - series: 'ecp_controller_skipped_extensions{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '2x2 0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayExtensionSkipped", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "GatewayControllerTokenExpires fires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_token_expiry_timestamp_seconds{job="ecp-gateway-controller", instance="a"}'
        values: '2500000x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayControllerTokenExpires", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{alertname="GatewayControllerTokenExpires"}'
            value: 1
  - name: "GatewayControllerTokenExpires stays silent: one token lasts 31 days, and one never expires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_token_expiry_timestamp_seconds{job="ecp-gateway-controller", instance="a"}'
        values: '2700000x30'
      - series: 'ecp_controller_token_expiry_timestamp_seconds{job="ecp-gateway-controller", instance="b"}'
        values: '0x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayControllerTokenExpires", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
  - name: "GatewayProxiesFailing fires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_proxies_failing{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '1x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayProxiesFailing", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="GatewayProxiesFailing"}'
            value: 1
  - name: "GatewayProxiesFailing stays silent: new pods took ten minutes"
    interval: 1m
    input_series:
      - series: 'ecp_controller_proxies_failing{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '1x10 0x20'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayProxiesFailing", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "GatewayProxyCertificateExpires fires"
    interval: 1m
    input_series:
      - series: 'ecp_controller_proxy_certificate_expiry_timestamp_seconds{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '500000x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayProxyCertificateExpires", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="GatewayProxyCertificateExpires"}'
            value: 1
  - name: "GatewayProxyCertificateExpires stays silent: the certificate has just become due for renewal"
    interval: 1m
    input_series:
      - series: 'ecp_controller_proxy_certificate_expiry_timestamp_seconds{job="ecp-gateway-controller", instance="a", fleet="infra.public"}'
        values: '1728000x30'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="GatewayProxyCertificateExpires", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
