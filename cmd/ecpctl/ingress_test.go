package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const (
	ingressGateway = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/ingress-classes: _}}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: fallback}]}}
---
`
	shopIngress = `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  rules:
  - host: shop.test
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
`
	adminIngress = `apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
    nginx.ingress.kubernetes.io/limit-connections: 5
spec:
  rules:
  - host: shop.test
    http:
      paths:
      - {path: /staff, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
      - {path: /admin, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
`
	usersSecret = "{apiVersion: v1, kind: Secret, metadata: {name: users}, stringData: {auth: 'ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g='}}\n---\n"
)

func TestApplyIngresses(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	const apply = "apply --fleet edge -f -"
	base := ingressGateway + webEndpoints + kubernetesSecret(t, "fallback")
	all := adminIngress + usersSecret + shopIngress + base

	p.run(shopIngress+webEndpoints, apply+" --strict").exits(cli.ExitDone).complains("Ingress (1)", "ecp.internal/ingress-classes")
	p.writesNothing(strings.Replace(all, "auth-type: basic", "auth-type: digest", 1), apply).exits(cli.ExitFailed).complains("stdin:6: ", "Only basic")
	p.writesNothing(strings.Replace(all, "{SHA}", "$2y$05$", 1), apply).exits(cli.ExitFailed).complains("stdin:17: ", "bcrypt", "htpasswd")
	p.run(all, apply).exits(cli.ExitDone).prints("Ingress/default/admin", "secret users put").complains("warning: stdin:8: ")
	p.writesNothing(all, apply+" --prune").exits(cli.ExitDone)
	p.writesNothing(shopIngress, apply+" --strict").exits(cli.ExitDone)

	listed := p.run("", "documents list --fleet edge").exits(cli.ExitDone).prints("ready", "partial", "limit-connections")
	p.writesNothing(p.run("", "documents list --fleet edge -o yaml").out, apply+" --prune").exits(cli.ExitDone)

	typo := strings.Replace(all, "  rules:", "  ingressClassName: ngnix\n  rules:", 1)
	p.writesNothing(typo, apply+" --prune").exits(cli.ExitFailed).complains("stdin:1: the fleet has this Ingress")
	p.writesNothing(shopIngress+base, apply+" --prune --skip-kind Ingress").exits(cli.ExitDone)
	p.run("", "documents list --fleet edge").prints(listed.out)
	p.writesNothing(shopIngress+base, apply+" --prune").exits(cli.ExitFailed).complains("would_open", "Ingress/default/admin")
	p.run(shopIngress+base, apply+" --prune --force").exits(cli.ExitDone).prints("removed", "Ingress/default/admin")
}

func TestCommandsNameIngresses(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	const apply = "apply --fleet edge -f -"
	canary := strings.NewReplacer("name: web", "name: next", "{name: shop}",
		"{name: beta, annotations: {nginx.ingress.kubernetes.io/canary: true, nginx.ingress.kubernetes.io/canary-by-header: beta}}").Replace(shopIngress)
	p.run(ingressGateway+shopIngress+canary+adminIngress+usersSecret+kubernetesSecret(t, "fallback"), apply).exits(cli.ExitDone)

	p.run("", "explain http://shop.test/admin --fleet edge").exits(cli.ExitDone).prints("Ingress/default/admin, spec.rules[0].http.paths[1]")
	p.run("", "sites get shop.test").exits(cli.ExitDone).prints("Ingress/default/shop", `prefix "/"  `).omits("header beta")
	p.run(strings.Replace(shopIngress, "name: web", "name: other", 1), "diff --fleet edge -f -").exits(cli.ExitDone).
		prints("Ingress/default/shop", "-> next, other").omits("regex")
	p.run(strings.NewReplacer("{name: shop}", "{name: wide, annotations: {nginx.ingress.kubernetes.io/server-alias: 'a.test, b.test'}}",
		"shop.test", "'*.wide.test'").Replace(shopIngress), apply).exits(cli.ExitDone)
	for _, host := range []string{"shop.test", "b.test", "x.wide.test"} {
		p.writesNothing("", "expose "+host+" web --no-tls --fleet edge").exits(cli.ExitFailed).complains("from Ingress/default/", "--force")
	}
	p.run("", "expose other.test web --no-tls --fleet edge").exits(cli.ExitDone)
	p.writesNothing("", "sites delete shop.test --fleet edge").exits(cli.ExitFailed)

	// A certificate that arrives after its Ingress.
	secure := strings.Replace(shopIngress, "  rules:", "  tls: [{hosts: [shop.test], secretName: late}]\n  rules:", 1)
	p.run(secure, apply).exits(cli.ExitDone).complains("gets the default one")
	late := kubernetesSecret(t, "late")
	p.run(late, apply).exits(cli.ExitDone).complains("apply the Ingress that names it again")
	p.run(secure+late, apply).exits(cli.ExitDone).omits("apply the Ingress")
	p.run("", "sites get shop.test").prints("late (")
}

func TestIngressExample(t *testing.T) {
	t.Parallel()
	newPipeline(t).run(kubernetesSecret(t, "default-certificate"), "apply -f - -f ../../deploy/examples/ingress --fleet ingress").
		exits(cli.ExitDone).prints("Ingress/default/shop-admin")
}
