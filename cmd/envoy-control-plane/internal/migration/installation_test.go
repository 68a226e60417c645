package migration

import (
	"fmt"
	"strings"
	"testing"
)

// installation returns the ConfigMap and the IngressClass of a Helm release, which is named after its class.
func installation(name, class, chart, data string) (configMap, ingressClass string) {
	labels := fmt.Sprintf("labels: {app.kubernetes.io/name: %s, app.kubernetes.io/instance: %s, app.kubernetes.io/component: controller, "+
		"helm.sh/chart: %s-4.11.3}", name, class, chart)
	configMap = fmt.Sprintf("---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s-controller, %s}, data: {%s}}\n", class, labels, data)
	return configMap, fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: %s, %s}, "+
		"spec: {controller: k8s.io/%[1]s-ingress-nginx}}\n", class, labels)
}

func TestInstallations(t *testing.T) {
	const allowList = "whitelist-source-range: 10.0.0.0/8"
	public, publicClass := installation("ingress-nginx", "nginx", "ingress-nginx", "hsts: 'false'")
	office, officeClass := installation("office", "internal", "ingress-nginx", allowList)
	aliased, _ := installation("office", "internal", "office", allowList)
	unlabelled := "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {" + allowList + "}}\n"
	blocking, _ := installation("office", "internal", "office", "block-cidrs: 192.0.2.0/24")
	component := func(name, configMap string) string {
		return strings.NewReplacer("component: controller", "component: "+name, "-controller", "-"+name).Replace(configMap)
	}
	errorPages := func(name, class string) string {
		pages, _ := installation(name, class, "ingress-nginx", "'404': sorry")
		return component("default-backend", pages)
	}
	usual, _ := installation("ingress-nginx", "nginx", "ingress-nginx", allowList)
	renamed, _ := installation("public", "nginx", "ingress-nginx", "")
	internal, _ := installation("ingress-nginx", "internal", "ingress-nginx", allowList)
	ofInternal := one("kubernetes.io/ingress.class: internal")
	all := public + publicClass + office + officeClass
	for name, c := range map[string]struct {
		input, classes string
		fails          bool
		want           string
	}{
		"the second installation":   {all, "internal", false, allowList},
		"the first installation":    {all, "nginx", false, `hsts: "false"`},
		"only nameOverride":         {office, "internal", false, allowList},
		"an aliased chart":          {public + publicClass + aliased + officeClass, "internal", false, allowList},
		"no IngressClasses":         {public + office, "private", true, "kubectl get ingressclass"},
		"a release with the name":   {public + office, "nginx-internal", false, allowList},
		"the default names":         {office + public, "nginx,_", false, `hsts: "false"`},
		"the skipped one":           {office + public, "nginx", false, "and not of default/internal-controller"},
		"the name of another class": {renamed + internal + ofInternal, "nginx", true, "several ConfigMaps"},
		"two classes":               {renamed + internal, "nginx,internal", true, "several ConfigMaps"},
		"only _":                    {public + office, "_", true, "several ConfigMaps"},
		"the same access rules":     {office + usual, "private", false, "those of the ConfigMap default/nginx-controller"},
		"both, with the same rules": {office + officeClass + usual + publicClass, "nginx,internal", false, allowList},
		"both installations":        {all, "nginx,internal", true, "one installation"},
		"only the other one":        {public + officeClass, "internal", true, "add its ConfigMap"},
		"no labels":                 {public + unlabelled, "internal", false, "has access rules, but is not read"},
		"an alias that only blocks": {public + blocking, "internal", false, "has access rules, but is not read"},
		"error pages":               {office + officeClass + errorPages("office", "internal"), "internal", false, allowList},
		"error pages, usual label":  {public + errorPages("ingress-nginx", "nginx"), "nginx", false, `hsts: "false"`},
		"a relabelled component":    {component("edge", public), "nginx", false, `hsts: "false"`},
		"a component with rules":    {public + component("edge", usual), "nginx", true, "several ConfigMaps"},
	} {
		stdout, stderr, failed := run(t, c.input, "convert --gateway-only --class "+c.classes)
		if failed != c.fails || !strings.Contains(stdout+stderr, c.want) || failed && stdout != "" {
			t.Errorf("%s: want %q, and failure: %t; got:\n%s%s", name, c.want, c.fails, stdout, stderr)
		}
	}
}

func TestIngressesWithoutAClass(t *testing.T) {
	const warning, refusal = "ignores by default: a/app;", "another controller may serve it"
	annotated := func(annotation string) string {
		return strings.Replace(service("ports: [{port: 80}]"), "name: app", "name: app, annotations: {"+annotation+"}", 1)
	}
	iap := annotated(`cloud.google.com/backend-config: '{"default": "iap"}'`)
	for name, c := range map[string]struct{ input, flags, want string }{
		"plain":                       {one("~ssl-redirect: false, cert-manager.io/issuer: x"), "", warning},
		"a Service's load balancer":   {one("") + annotated("networking.gke.io/load-balancer-type: Internal"), "", warning},
		"an ignored annotation":       {one("konghq.com/strip-path: x, ecp.internal/ignore: strip-path"), "", warning},
		"Google's login":              {one("") + iap, "", refusal},
		"Google's address":            {one("kubernetes.io/ingress.global-static-ip-name: x"), "", refusal},
		"Amazon's load balancer":      {one("alb.ingress.kubernetes.io/scheme: internal"), "", refusal},
		"Kong's plugins on a Service": {one("") + annotated("konghq.com/plugins: login"), "", refusal},
		"confirmed":                   {one("") + iap, "--class nginx,_", ""},
		"with a class":                {one("kubernetes.io/ingress.class: nginx") + iap, "", ""},
		"the old prefix":              {one("ingress.kubernetes.io/ssl-redirect: false"), "", warning},
		"Google's status":             {one("ingress.kubernetes.io/backends: x"), "", refusal},
		"Google's endpoint groups":    {one("") + annotated("cloud.google.com/neg-status: x"), "", refusal},
		"every Service on GKE":        {one("") + annotated(`cloud.google.com/neg: '{"ingress":true}'`), "", warning},
		"a Service's allow list":      {one("") + annotated("ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8"), "", refusal},
	} {
		for _, command := range []string{"check", "convert", "convert --gateway-only"} {
			stdout, stderr, failed := run(t, c.input, command+" "+c.flags)
			if failed != (c.want == refusal) || !strings.Contains(stderr, c.want) || strings.Contains(stderr, warning) != (c.want != "") {
				t.Errorf("%s, %s: want %q; got:\n%s%s", name, command, c.want, stdout, stderr)
			}
			if failed && strings.Contains(stdout, "kind: Gateway") {
				t.Errorf("%s, %s: a Gateway is printed", name, command)
			}
		}
	}
}

// A Gateway that lists _ may be the unread output of --gateway-only, but it may also be a decision.
func TestGatewayForIngressesWithoutAClass(t *testing.T) {
	const warning = "ignores by default: "
	plain := app("default/app", "/", "")
	var many string
	for i := range maxNamed {
		many += app(fmt.Sprint("default/a", i), fmt.Sprint("/", i), "")
	}
	contested := app("default/app", "/", "alb.ingress.kubernetes.io/scheme: internal")
	for name, c := range map[string]struct{ input, flags, want string }{
		"plain":              {plain, "", warning + "default/app; remove _ from"},
		"another controller": {many + contested, "", warning + "default/app (it has the annotation alb.ingress.kubernetes.io/scheme"},
		"confirmed":          {contested, "--class _", ""},
	} {
		for _, command := range []string{"check --strict", "convert", "convert --gateway-only"} {
			stdout, stderr, failed := run(t, c.input+ownGateway("", ""), command+" "+c.flags)
			if failed || !strings.Contains(stderr, c.want) || strings.Contains(stderr, warning) != (c.want != "") {
				t.Errorf("%s, %s: want %q; got:\n%s%s", name, command, c.want, stdout, stderr)
			}
		}
	}
}
