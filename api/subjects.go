package api

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/api/internal/access"
	"github.com/org/envoy-control-plane/api/internal/admin"
	"github.com/org/envoy-control-plane/api/internal/agents"
	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/changes"
	"github.com/org/envoy-control-plane/api/internal/diagnose"
	"github.com/org/envoy-control-plane/api/internal/endpoints"
	"github.com/org/envoy-control-plane/api/internal/fleets"
	"github.com/org/envoy-control-plane/api/internal/history"
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/proxies"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/secrets"
	"github.com/org/envoy-control-plane/api/internal/sitehealth"
	"github.com/org/envoy-control-plane/api/internal/sites"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/orphan"
)

// subjects has one service for each package that serves a part of the API. Each service depends only
// on those before it.
type subjects struct {
	access       *access.Service
	history      *history.Service
	traffic      *livetraffic.Service
	agents       *agents.Service
	proxies      *proxies.Service
	pipeline     *pipeline.Service
	secrets      *secrets.Service
	certificates *certificates.Service
	endpoints    *endpoints.Service
	fleets       *fleets.Service
	changes      *changes.Service
	sites        *sites.Service
	siteHealth   *sitehealth.Service
	diagnose     *diagnose.Service
	admin        *admin.Service
}

// newSubjects connects the subjects. The server must already have its authenticator and its caches.
func (s *Server) newSubjects() *subjects {
	cfg, deps, node := s.cfg, s.deps, s.node
	translations, siteLists, judgements := s.caches.translations, s.caches.siteLists, s.caches.judgements
	linter := &lint.Linter{Resources: deps.Resources, Gather: node.Gather}
	tokens, _ := s.auth.(*authn.Authenticator)

	x := &subjects{}
	x.access = access.New(node, access.Deps{Tokens: tokens, Grafana: cfg.Grafana, TrustDomain: cfg.TrustDomain})
	x.history = history.New(node, history.Deps{
		Archive: deps.Archive, EventStreams: cfg.EventStreams, EventPing: cfg.EventPing, EventWrite: cfg.EventWrite,
		Authenticate: s.auth.Authenticate, Anonymous: s.open(), ProblemFor: s.problemFor,
	})
	x.traffic = livetraffic.New(node, livetraffic.Deps{
		Judgements: judgements, Traffic: deps.Traffic, TrafficRows: deps.TrafficRows,
	})
	x.agents = agents.New(node, agents.Deps{NewToken: joinTokensOf(deps.Enrolment)})
	x.proxies = proxies.New(node, proxies.Deps{
		Agents: x.agents, Resources: deps.Resources, Translations: translations, SiteLists: siteLists,
		Linter: linter, DefaultPoll: cfg.DefaultPoll, Downtime: orphan.Downtime{From: cfg.PreviousEnd, To: time.Now()},
	})
	x.pipeline = pipeline.New(node, pipeline.Deps{
		Traffic: x.traffic, Resources: deps.Resources, Translations: translations, SiteLists: siteLists,
		Linter: linter, Sealer: deps.Secrets, Probes: deps.Probes, Turns: deps.Turns,
	})
	x.secrets = secrets.New(node, secrets.Deps{Pipeline: x.pipeline, Resources: deps.Resources, Sealer: deps.Secrets})
	x.certificates = certificates.New(node, certificates.Deps{
		Pipeline: x.pipeline, Secrets: x.secrets, Agents: x.agents, Sealer: deps.Secrets, Directories: deps.Directories,
		RegisterAccount: deps.RegisterAccount, CloseAccount: deps.CloseAccount,
	})
	x.endpoints = endpoints.New(node, endpoints.Deps{
		Pipeline: x.pipeline, Secrets: x.secrets, Traffic: x.traffic, Resources: deps.Resources,
	})
	x.fleets = fleets.New(node, fleets.Deps{
		Proxies: x.proxies, Traffic: x.traffic, Resources: deps.Resources, Translations: translations,
		Pipeline: x.pipeline, Archive: deps.Archive,
	})
	x.changes = changes.New(node, changes.Deps{
		Pipeline: x.pipeline, Fleets: x.fleets, Secrets: x.secrets, Resources: deps.Resources,
		Translations: translations, Sealer: deps.Secrets, Archive: deps.Archive,
	})
	x.sites = sites.New(node, sites.Deps{
		Pipeline: x.pipeline, Changes: x.changes, Secrets: x.secrets, Certificates: x.certificates,
		Translations: translations, Sealer: deps.Secrets,
	})
	x.siteHealth = sitehealth.New(node, sitehealth.Deps{
		Fleets: x.fleets, Secrets: x.secrets, Traffic: x.traffic, SiteLists: siteLists, Judgements: judgements,
		Probes: deps.Probes,
	})
	x.diagnose = diagnose.New(node, diagnose.Deps{
		History: x.history, Proxies: x.proxies, Certificates: x.certificates, SiteHealth: x.siteHealth,
		Translations: translations, Version: cfg.Version, Commit: cfg.Commit, Stale: deps.Stale, Diagnose: deps.Diagnose,
		PlanRevert: x.changes.PlanRevert,
	})
	x.admin = admin.New(node, admin.Deps{
		Cluster: deps.Cluster, History: x.history, Sealer: deps.Secrets, Signer: deps.Signer,
		Keys: deps.Keys, Diagnose: deps.Diagnose, BackUp: deps.BackUp,
	})
	return x
}

// routes returns the subjects' rows of the route table.
func (x *subjects) routes() []rest.Route {
	return slices.Concat(
		x.access.Routes(), x.history.Routes(), x.traffic.Routes(), x.agents.Routes(), x.proxies.Routes(),
		x.secrets.Routes(), x.certificates.Routes(), x.endpoints.Routes(), x.fleets.Routes(), x.changes.Routes(),
		x.sites.Routes(), x.siteHealth.Routes(), x.diagnose.Routes(), x.admin.Routes(),
	)
}

// collectors returns the subjects' metrics.
func (x *subjects) collectors() []prometheus.Collector {
	return slices.Concat(x.history.Collectors(), x.siteHealth.Collectors(), x.diagnose.Collectors())
}

// joinTokensOf converts [Deps.Enrolment] for package agents. It returns nil for nil.
func joinTokensOf(enrolment func() (Enrolment, error)) func() (agentapi.Token, error) {
	if enrolment == nil {
		return nil
	}
	return func() (agentapi.Token, error) {
		e, err := enrolment()
		return agentapi.Token{Addresses: e.Addresses, TrustDomain: e.TrustDomain, Pin: e.Pin}, err
	}
}
