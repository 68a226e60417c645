package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// known is a view with what it has told last, as text.
type known struct {
	*view

	told map[string]string
}

func newKnown(spec *fsmpb.SourceSpec) known {
	k := known{told: map[string]string{}}
	k.view = newView(spec, func(answers ...registry.Answer) {
		for _, a := range answers {
			k.told[a.Service] = text(a)
		}
	})
	return k
}

// text writes an answer like "10.0.0.1:80 10.0.0.2:80@zone", or as its error.
func text(a registry.Answer) string {
	if a.Err != nil {
		return a.Err.Error()
	}
	var out []string
	for _, e := range a.Endpoints {
		out = append(out, strings.TrimSuffix(e.Address.String()+"@"+e.Zone, "@"))
	}
	return strings.Join(out, " ")
}

func (k known) list(p *part, all ...any) {
	fresh := newObjects()
	for _, x := range all {
		p.set(fresh, x)
	}
	p.replace(fresh)
}

// slice makes an EndpointSlice of shop/web. Ports are like "http:8080", endpoints like "10.0.0.1 ready node zone".
func slice(name, ports string, endpoints ...string) *discoveryv1.EndpointSlice {
	s := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: "web"}}, AddressType: discoveryv1.AddressTypeIPv4,
	}
	for _, text := range strings.Fields(ports) {
		name, number, _ := strings.Cut(text, ":")
		var n int32
		if _, err := fmt.Sscan(number, &n); err != nil {
			panic(err)
		}
		s.Ports = append(s.Ports, discoveryv1.EndpointPort{Name: &name, Port: &n})
	}
	for _, text := range endpoints {
		words := strings.Fields(text)
		e := discoveryv1.Endpoint{Addresses: words[:1], Conditions: discoveryv1.EndpointConditions{Ready: new(words[1] == "ready"), Serving: new(words[1] != "starting")}}
		if len(words) > 2 {
			e.NodeName = &words[2]
		}
		if len(words) > 3 {
			e.Zone = &words[3]
		}
		s.Endpoints = append(s.Endpoints, e)
	}
	return s
}

func TestPods(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		port, zone string
		slices     []any
		want       string
	}{
		"no service":           {},
		"no pods":              {port: "http", slices: []any{slice("a", "")}},
		"two slices":           {slices: []any{slice("a", "http:80", "10.0.0.2 ready n b", "10.0.0.1 ready n a"), slice("b", "http:81", "10.0.0.3 ready")}, want: "10.0.0.1:80@a 10.0.0.2:80@b 10.0.0.3:81"},
		"in both slices":       {slices: []any{slice("a", ":80", "10.0.0.1 ready"), slice("b", ":80", "10.0.0.1 ready")}, want: "10.0.0.1:80"},
		"moving":               {slices: []any{slice("a", ":80", "10.0.0.1 ready"), slice("b", ":80", "10.0.0.1 starting")}, want: "10.0.0.1:80"},
		"zone of the source":   {zone: "z", slices: []any{slice("a", ":80", "10.0.0.1 ready n a")}, want: "10.0.0.1:80@z"},
		"not all ready":        {slices: []any{slice("a", ":80", "10.0.0.1 ready", "10.0.0.2 starting", "10.0.0.3 ending")}, want: "10.0.0.1:80"},
		"all ending":           {slices: []any{slice("a", ":80", "10.0.0.2 starting", "10.0.0.3 ending")}, want: "10.0.0.3:80"},
		"both families":        {slices: []any{slice("a", ":80", "fd00::1 ready"), slice("b", ":80", "10.0.0.1 ready")}, want: "10.0.0.1:80"},
		"IPv6":                 {slices: []any{slice("a", ":80", "fd00::1 ready")}, want: "[fd00::1]:80"},
		"host names":           {slices: []any{slice("a", ":80", "web.example ready")}},
		"port by name":         {port: "http", slices: []any{slice("a", "http:80 admin:81", "10.0.0.1 ready"), slice("b", "admin:81", "10.0.0.2 ready")}, want: "10.0.0.1:80"},
		"port by number":       {port: "81", slices: []any{slice("a", "http:80 admin:81", "10.0.0.1 ready")}, want: "10.0.0.1:81"},
		"one port, two names":  {slices: []any{slice("a", "http:80 h2c:80", "10.0.0.1 ready")}, want: "10.0.0.1:80"},
		"several ports":        {slices: []any{slice("a", "a:80 b:81 c:80", "10.0.0.1 ready")}, want: "shop/web has several ports; set port to one of: a 80, b 81, c 80"},
		"no ports":             {port: "80", slices: []any{slice("a", "", "10.0.0.1 ready")}, want: "shop/web has no TCP port"},
		"a port that is not":   {port: "grpc", slices: []any{slice("a", ":80", "10.0.0.1 ready")}, want: "shop/web has no port grpc; its pods have: 80"},
		"a port without a pod": {port: "grpc", slices: []any{slice("a", "http:80")}, want: "shop/web has no port grpc; its pods have: http 80"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := newKnown(&fsmpb.SourceSpec{Zone: c.zone, Services: []*fsmpb.SourceService{{Name: "web", Service: "shop/web", Port: c.port}}})
			k.list(k.slices["shop"], c.slices...)
			if got, answered := k.told["web"]; !answered || got != c.want {
				t.Errorf("it is %q, want %q", got, c.want)
			}
		})
	}
}

// TestChanges: only services that depend on an object are told about, also if it changes to another one.
func TestChanges(t *testing.T) {
	t.Parallel()
	k := newKnown(&fsmpb.SourceSpec{Services: []*fsmpb.SourceService{
		{Name: "web", Service: "shop/web"}, {Name: "admin", Service: "shop/web", Port: "admin"}, {Name: "api", Service: "shop/api"}, {Name: "other"},
	}})
	shop := k.slices["shop"]
	if shop.selector != "kubernetes.io/service-name in (api,web)" || k.slices["default"] == nil || len(k.parts) != 2 {
		t.Fatalf("it reads %q of %v", shop.selector, slices.Collect(maps.Keys(k.slices)))
	}
	told := func(do func() error, want ...string) {
		t.Helper()
		clear(k.told)
		if err := do(); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, name := range slices.Sorted(maps.Keys(k.told)) {
			got = append(got, name+" "+k.told[name])
		}
		if !slices.Equal(got, want) {
			t.Errorf("it tells %q, want %q", got, want)
		}
	}
	one := slice("a", "admin:81", "10.0.0.1 ready")
	told(func() error { k.list(shop, one); return nil }, "admin 10.0.0.1:81", "api ", "web 10.0.0.1:81")
	one.ResourceVersion = "2"
	told(func() error { return shop.Update(one) })
	told(func() error { return shop.Add(slice("b", "admin:82", "10.0.0.2 ready")) }, "admin 10.0.0.1:81 10.0.0.2:82", "web 10.0.0.1:81 10.0.0.2:82")
	one.Labels[discoveryv1.LabelServiceName] = "api"
	told(func() error { return shop.Update(one) }, "admin 10.0.0.2:82", "api 10.0.0.1:81", "web 10.0.0.2:82")
	one.Labels[discoveryv1.LabelServiceName] = "unknown"
	told(func() error { return shop.Update(one) }, "api ")
	told(func() error { return shop.Delete(one) })
	told(func() error { return shop.Delete(slice("b", "")) }, "admin ", "web ")
	if shop.objects.size != 0 {
		t.Errorf("%d bytes are left", shop.objects.size)
	}

	// After a refusal, a list is not enough: the watch must begin too.
	told(func() error { shop.fail(errors.New("no")); return nil }, "admin no", "api no", "web no")
	told(func() error { k.list(shop, one); return nil }, "admin no", "api no", "web no")
	told(func() error { shop.fail(nil); return nil }, "admin ", "api ", "web ")
	told(func() error { shop.fail(nil); return nil })
}

func node(name, address string, ready corev1.ConditionStatus) *corev1.Node {
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelTopologyZone: "z"}},
		Status: corev1.NodeStatus{
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready}},
			Addresses: []corev1.NodeAddress{
				{Type: corev1.NodeHostName, Address: name}, {Type: corev1.NodeExternalIP, Address: "192.0.2.1"}, {Type: corev1.NodeInternalIP, Address: address},
			},
		},
	}
}

func TestNodePorts(t *testing.T) {
	t.Parallel()
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{
		{Name: "admin", Port: 81, NodePort: 30081, Protocol: corev1.ProtocolTCP}, {Name: "http", Port: 80, NodePort: 30080, Protocol: corev1.ProtocolTCP},
	}}}
	k := newKnown(&fsmpb.SourceSpec{Reach: "nodes", Services: []*fsmpb.SourceService{{Name: "web", Service: "shop/web", Port: "http"}}})
	is := func(want string) {
		t.Helper()
		if got := k.told["web"]; got != want {
			t.Errorf("it is %q, want %q", got, want)
		}
	}
	k.list(k.nodes, node("a", "10.0.0.1", corev1.ConditionTrue), node("b", "10.0.0.2", corev1.ConditionTrue), node("c", "10.0.0.3", corev1.ConditionFalse))
	k.list(k.slices["shop"], slice("a", "http:8080 admin:8081", "10.9.0.1 ready a", "10.9.0.2 starting b"))
	if len(k.told) > 0 {
		t.Errorf("it has told %v before the services are known", k.told)
	}
	k.list(k.services["shop"], service)
	is("10.0.0.1:30080@z 10.0.0.2:30080@z")
	service.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	if err := k.services["shop"].Update(service); err != nil {
		t.Fatal(err)
	}
	is("10.0.0.1:30080@z")
	if err := k.nodes.Update(node("a", "10.0.0.1", corev1.ConditionUnknown)); err != nil {
		t.Fatal(err)
	}
	is("")
	service.Spec.Ports = service.Spec.Ports[:1]
	if err := k.services["shop"].Update(service); err != nil {
		t.Fatal(err)
	}
	is("shop/web " + errNoNodePort.Error())
	k.list(k.slices["shop"])
	is("")
}

func TestLocalityFromLabels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ reach, zone, want string }{
		{"pods", "meta.area", "10.9.0.1:80@west"},
		{"pods", "meta.rack", "10.9.0.1:80"},
		{"pods", "meta." + corev1.LabelTopologyZone, "10.9.0.1:80@p"},
		{"pods", "consul.locality", "10.9.0.1:80"},
		{"nodes", "meta.area", "10.0.0.1:30080@west"},
		{"nodes", "meta.rack", "10.0.0.1:30080@r7"},
	} {
		services := []*fsmpb.SourceService{{Name: "web", Service: "shop/web", Zone: c.zone}}
		k := newKnown(&fsmpb.SourceSpec{Reach: c.reach, Region: "meta.continent", Services: services})
		pods := slice("a", ":80", "10.9.0.1 ready a p")
		pods.Labels["area"] = "west"
		pods.Labels["continent"] = "eu"
		k.list(k.slices["shop"], pods)
		if c.reach == "nodes" {
			k.list(k.services["shop"], &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web", Labels: pods.Labels}, Spec: corev1.ServiceSpec{
				Ports: []corev1.ServicePort{{Port: 80, NodePort: 30080, Protocol: corev1.ProtocolTCP}},
			}})
			n := node("a", "10.0.0.1", corev1.ConditionTrue)
			k.list(k.nodes, n)
			n.Labels["rack"] = "r7"
			if err := k.nodes.Update(n); err != nil {
				t.Fatal(err)
			}
		}
		found, err := k.endpoints(services[0])
		if got := k.told["web"]; err != nil || got != c.want || found[0].Region != "eu" {
			t.Errorf("%s with the zone %s: told %q, want %q in eu: %v, %v", c.reach, c.zone, got, c.want, found, err)
		}
	}
}

func TestExcluded(t *testing.T) {
	t.Parallel()
	services := []*fsmpb.SourceService{{Name: "web", Service: "shop/web"}}
	pods := slice("a", ":80", "10.9.0.1 ready", "10.9.0.2 ending", "10.9.0.3 starting")
	pods.Endpoints[1].Conditions.Terminating = new(true)
	k := newKnown(&fsmpb.SourceSpec{Services: services})
	k.list(k.slices["shop"], pods)
	if got := fmt.Sprint(k.excluded(services[0])); got != "[10.9.0.2:80]" {
		t.Errorf("the excluded pods are %s", got)
	}
	if got := fmt.Sprint(k.unready(services[0])); got != "[10.9.0.3:80]" {
		t.Errorf("the unready pods are %s", got)
	}
	for name, c := range map[string]struct {
		change   func(*corev1.Node)
		excluded bool
	}{
		"labelled":   {func(n *corev1.Node) { n.Labels[corev1.LabelNodeExcludeBalancers] = "" }, true},
		"tainted":    {func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: "ToBeDeletedByClusterAutoscaler"}} }, true},
		"deleted":    {func(n *corev1.Node) { n.DeletionTimestamp = new(metav1.Now()) }, true},
		"cordoned":   {func(n *corev1.Node) { n.Spec.Unschedulable = true }, false},
		"unlabelled": {func(n *corev1.Node) { n.Labels[corev1.LabelNodeExcludeBalancers] = "false" }, false},
	} {
		k, n := newKnown(&fsmpb.SourceSpec{Reach: "nodes", Services: services}), node("a", "10.0.0.1", corev1.ConditionTrue)
		c.change(n)
		k.list(k.nodes, n)
		k.list(k.slices["shop"], pods)
		k.list(k.services["shop"], &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: corev1.ServiceSpec{
			Ports: []corev1.ServicePort{{Port: 80, NodePort: 30080, Protocol: corev1.ProtocolTCP}},
		}})
		if excluded := k.excluded(services[0]); (k.told["web"] == "") != c.excluded || (len(excluded) == 1) != c.excluded {
			t.Errorf("%s: the endpoints are %q, and %v are excluded", name, k.told["web"], excluded)
		}
	}
}

func TestLastPodStaysExcludedWhenItIsGone(t *testing.T) {
	t.Parallel()
	var last registry.Answer
	spec := &fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: "web", Service: "shop/web"}}}
	k := known{view: newView(spec, func(answers ...registry.Answer) { last = answers[0] })}
	ending := slice("a", ":80", "10.9.0.1 ending")
	ending.Endpoints[0].Conditions.Terminating = new(true)
	for i, step := range []struct {
		slice        *discoveryv1.EndpointSlice
		wantExcluded bool
	}{
		{ending, true},
		{slice("a", ""), true},
		{slice("a", ":80", "10.9.0.2 starting"), true},
		{slice("a", ":80", "10.9.0.1 ready"), false},
		{slice("a", ""), false},
	} {
		k.list(k.slices["shop"], step.slice)
		if (len(last.Excluded) > 0) != step.wantExcluded {
			t.Errorf("step %d: %v are excluded", i, last.Excluded)
		}
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	for text, right := range map[string]bool{"web": true, "shop/web": true, "../nodes": false, "shop/web/1": false, "shop/": false, "Web": false, "web) or (a": false} {
		err := checkNames(&fsmpb.SourceSpec{Services: []*fsmpb.SourceService{{Name: "web"}, {Name: "x", Service: text}}})
		if (err == nil) != right {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestNodePortFamilies(t *testing.T) {
	t.Parallel()
	const all = "fd00::2 10.0.0.2 fd00::1 10.0.0.1"
	for name, c := range map[string]struct {
		families        []corev1.IPFamily
		addresses, want string
	}{
		"IPv4":                     {[]corev1.IPFamily{"IPv4"}, all, "10.0.0.2:30080@z"},
		"IPv6":                     {[]corev1.IPFamily{"IPv6"}, all, "[fd00::2]:30080@z"},
		"dual stack":               {[]corev1.IPFamily{"IPv6", "IPv4"}, all, "10.0.0.2:30080@z"},
		"dual stack on IPv6 nodes": {[]corev1.IPFamily{"IPv4", "IPv6"}, "fd00::2", "[fd00::2]:30080@z"},
		"IPv6 on IPv4 nodes":       {[]corev1.IPFamily{"IPv6"}, "10.0.0.2", ""},
		"not listed":               {nil, all, "10.0.0.2:30080@z"},
	} {
		n := node("a", "", corev1.ConditionTrue)
		for _, address := range strings.Fields(c.addresses) {
			n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: address})
		}
		k := newKnown(&fsmpb.SourceSpec{Reach: "nodes", Services: []*fsmpb.SourceService{{Name: "web", Service: "shop/web"}}})
		k.list(k.nodes, n)
		k.list(k.slices["shop"], slice("a", ":80", "10.9.0.1 ready"))
		k.list(k.services["shop"], &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: corev1.ServiceSpec{
			IPFamilies: c.families, Ports: []corev1.ServicePort{{Port: 80, NodePort: 30080, Protocol: corev1.ProtocolTCP}},
		}})
		if got := k.told["web"]; got != c.want {
			t.Errorf("%s: the endpoints are %q, want %q", name, got, c.want)
		}
	}
}
