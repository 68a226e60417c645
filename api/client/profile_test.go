package client

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestProfileFindsTheNode(t *testing.T) {
	t.Parallel()
	// balancer returns a server whose nth request reaches the wanted node.
	balancer := func(nth int) (string, *recorder) {
		return serve(t, func(w http.ResponseWriter, _ *http.Request, n int) {
			if n != nth {
				refuse(w, wire.CodeWrongNode, "")
				return
			}
			w.Header().Set(wire.HeaderNode, "n2")
			_, _ = w.Write([]byte("profile"))
		})
	}
	other, asked := balancer(0)
	wanted, _ := balancer(3)
	o := ProfileOptions{Node: "n2", Seconds: 7}
	_, err := newClient(t, Options{Servers: []string{other}}).Profile(t.Context(), wire.ProfileCPU, o)
	if CodeOf(err) != wire.CodeWrongNode || len(asked.all()) != profileAttempts {
		t.Errorf("after %d attempts: %v", len(asked.all()), err)
	}
	if query := asked.all()[0].query; len(query) != 2 || query["node"][0] != "n2" || query["seconds"][0] != "7" {
		t.Errorf("query %v", query)
	}
	p, err := newClient(t, Options{Servers: []string{other, wanted}}).Profile(t.Context(), wire.ProfileCPU, o)
	if err != nil || p.Node != "n2" || string(p.Data) != "profile" {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestProfileRejectsAWebPage(t *testing.T) {
	t.Parallel()
	server, _ := serve(t, func(w http.ResponseWriter, _ *http.Request, _ int) { _, _ = w.Write([]byte("<html>Sign in")) })
	if p, err := newClient(t, Options{Servers: []string{server}}).Profile(t.Context(), wire.ProfileHeap, ProfileOptions{}); err == nil {
		t.Errorf("got %+v", p)
	}
}
