package setup

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/keys/rotation"
)

const (
	// forceAfter gives every running agent the time for a sync, so that --force cuts off only the others.
	forceAfter = agentapi.SyncInterval * 3 / 2
	// statusTimeout limits one look at the cluster.
	statusTimeout = 15 * time.Second
)

// rotator runs "keys rotate".
type rotator struct {
	*machine

	keys   *rotation.File
	wait   time.Duration
	force  bool
	stdout io.Writer

	config *config.Config
	files  *rotation.Directory
}

// rotate takes at most one step.
func (r *rotator) rotate(ctx context.Context) (err error) {
	defer r.close(ctx)
	if _, err := r.loadForRotation(); err != nil {
		return err
	}
	if err := r.checkService(ctx); err != nil {
		return err
	}
	if err := r.acquire(); err != nil {
		return err
	}
	if err := r.reload(); err != nil {
		return err
	}
	if r.startsService() && r.keys.Step(r.files) > rotation.None {
		if _, inactive := r.systemctl(ctx, "is-active", serviceName); inactive != nil {
			return r.restartNode(ctx) // the previous command may have ended during the restart
		}
	}
	p, err := r.awaitConditions(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("%w\nnothing was changed", err)
	case p.Running < p.Files:
		r.sayf("The files of %s are in place, but node %s has not restarted with them.", stepName(p.Files), r.config.NodeID)
		return r.restartNode(ctx)
	case len(p.Behind) > 0 || p.Files == rotation.Retire:
		r.sayf("Nothing was changed: node %s has already completed %s.", r.config.NodeID, stepName(p.Files))
		return r.printNext(ctx, p)
	case len(p.Clients) > 0:
		r.sayf("Warning: --force may cut these off from the cluster:%s", indented(p.Clients))
	}
	for _, warning := range p.Warnings {
		r.sayf("Warning: %s.", warning)
	}
	if err := r.keys.Take(r.files, p.Files+1); err != nil {
		return fmt.Errorf("%w\nthe step is incomplete, which is harmless; fix the cause and repeat this command", err)
	}
	r.sayf("Wrote the files of %s to %s.", stepName(p.Files+1), r.dir)
	if err := r.reload(); err != nil {
		return err
	}
	return r.restartNode(ctx)
}

func stepName(s rotation.Step) string { return fmt.Sprintf("step %d of 3 (%s)", int(s), s) }

func indented(lines []string) string { return "\n  " + strings.Join(lines, "\n  ") }

func (r *rotator) reload() (err error) {
	if r.config, err = r.load(); err == nil {
		r.files, err = rotation.Open(r.dir)
	}
	return err
}

// awaitConditions returns once the node may take its next step, or has none to take.
func (r *rotator) awaitConditions(ctx context.Context) (rotation.Plan, error) {
	started := time.Now()
	return r.await(ctx, r.wait, func(p rotation.Plan) []string {
		switch {
		case p.Running < p.Files || len(p.Behind) > 0 || p.Files == rotation.Retire:
			return nil
		case r.force && time.Since(started) >= min(forceAfter, r.wait):
			return p.Blockers
		}
		return slices.Concat(p.Blockers, p.Clients)
	})
}

// await polls the cluster until obstacles returns none, and prints them as they change.
func (r *rotator) await(ctx context.Context, limit time.Duration, obstacles func(rotation.Plan) []string) (rotation.Plan, error) {
	api, err := localClient(r.config)
	if err != nil {
		return rotation.Plan{}, err
	}
	var (
		shown   []string
		shownAt time.Time
	)
	for deadline := time.Now().Add(limit); ; {
		var (
			p       rotation.Plan
			waiting []string
		)
		last := !time.Now().Before(deadline)
		if members, status, err := readKeyStatus(ctx, api); err != nil {
			waiting = []string{fmt.Sprintf("node %s must be running and have a quorum: %v", r.config.NodeID, err)}
		} else if p, err = r.keys.Plan(r.config.NodeID, r.files, members, status, r.force); err != nil {
			return p, err
		} else if waiting = obstacles(p); len(waiting) == 0 {
			return p, nil
		}
		switch {
		case ctx.Err() != nil:
			return p, errors.New("interrupted")
		case last && len(p.Blockers) == 0 && slices.Equal(waiting, p.Clients):
			return p, fmt.Errorf("after %s, these still need the old CA:%s\nfix or remove them, "+
				"or add --force to continue without them", limit, indented(waiting))
		case last:
			return p, fmt.Errorf("still waiting after %s:%s", limit, indented(waiting))
		case !slices.Equal(waiting, shown) && time.Since(shownAt) > 5*time.Second:
			r.sayf("Waiting for up to %s:%s", time.Until(deadline).Round(time.Second), indented(waiting))
			shown, shownAt = waiting, time.Now()
		}
		select {
		case <-ctx.Done():
		case <-time.After(500 * time.Millisecond):
		}
	}
}

func readKeyStatus(ctx context.Context, api *client.Client) (*wire.Cluster, *wire.ClusterKeys, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	members, err := api.Cluster(ctx)
	if err != nil {
		return nil, nil, err
	}
	status, err := api.ClusterKeys(ctx)
	return members, status, err
}

// localClient returns a client for this node. The node accepts the first JWT secret in the files, and the
// files trust its CA, because it is at most one step behind them.
func localClient(c *config.Config) (*client.Client, error) {
	i, host := &c.Identity, c.Bind
	if net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	settings := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	settings.RootCAs.AppendCertsFromPEM(i.CAs.Current().NodeBundle)
	if !i.Self.Supplies(i.HTTP) {
		settings.InsecureSkipVerify = true //nolint:gosec // the issuer and the names are unknown, but the certificate is not
		settings.VerifyConnection = func(state tls.ConnectionState) error {
			if !bytes.Equal(state.PeerCertificates[0].Raw, i.HTTP.Leaf().Raw) {
				return errors.New("the server does not present http-cert")
			}
			return nil
		}
	}
	return client.New(client.Options{
		Servers: []string{c.RESTURL(host)}, Strong: true, RetryFor: time.Second,
		Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true},
		TokenFunc: func(context.Context) (string, error) { return adminToken(i, time.Minute) },
	})
}

// restartNode makes the node run with its files, or tells the operator to.
func (r *rotator) restartNode(ctx context.Context) error {
	step := r.keys.Step(r.files)
	if !r.startsService() {
		r.sayf("\nNext, restart node %s and wait until it is ready.", r.config.NodeID)
		if step == rotation.Retire {
			return r.printFinish(ctx, true)
		}
		r.sayf("Then run this command on the next node. When all have completed %s, begin the next round.", step)
		return nil
	}
	r.restart = true
	if err := r.start(ctx, r.config); err != nil {
		return err
	}
	p, err := r.await(ctx, readyTimeout, func(p rotation.Plan) []string {
		if p.Running < step {
			return []string{"the node does not use the files in " + r.dir + "; check `systemctl cat " + serviceName + "`"}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w\nthe files are in place; fix the cause and repeat this command", err)
	}
	r.sayf("Node %s has completed %s.", r.config.NodeID, stepName(step))
	return r.printNext(ctx, p)
}

func (r *rotator) printNext(ctx context.Context, p rotation.Plan) error {
	switch {
	case len(p.Behind) > 0:
		r.sayf("\nNext, run this command on: %s", strings.Join(p.Behind, ", "))
	case p.Files == rotation.Trust:
		r.sayf("\nCopy %s to every machine that uses ecpctl or runs Envoy without an agent. "+
			"Then run this command on each node again.", r.path(nodeCAFile))
	case p.Files == rotation.Sign:
		r.sayf("\nNext, run this command on each node again. The old keys grant access until then.")
	}
	if p.Files < rotation.Retire {
		return nil
	}
	return r.printFinish(ctx, len(p.Behind) == 0)
}

// printFinish prints a token that the new secret has signed.
func (r *rotator) printFinish(ctx context.Context, last bool) error {
	if last {
		r.sayf(`
Once every node has completed Retire, the old keys grant no access. What remains:
  1. Back up %s, including %s/, which older backups need. Delete all copies of the keys file.
  2. Take a new backup: ecpctl backup FILE
  3. Replace the join tokens that are still in use, and the API tokens that the old JWT secret signed.
If the old keys were stolen, also:
  4. Remove any API tokens, bindings, join tokens and agents that you do not know.
  5. Replace each tenant's ACME account key: ecpctl issuers rotate --force
  6. Replace the secrets, certificates and passwords, because the thief can read the old copies.
See "After a theft" in docs/security/keys.md.`, r.dir, rotation.RetiredDir)
	}
	a, err := r.access(ctx, r.config)
	if err != nil {
		return err
	}
	r.sayf("\nTo use ecpctl, run this line. The token is valid for %d days.", adminTokenLife/(24*time.Hour))
	return a.export(r.stdout)
}
