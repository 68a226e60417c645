package gateway

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// builder turns documents into a graph whose roots are ports.
type builder struct {
	ctx        context.Context //nolint:containedctx // a builder lives for one call
	kubernetes bool
	env        recorder
	regexes    *regexCache
	written    map[string]bool
	// fleet and oidcProviders are those of the [Input].
	fleet         string
	oidcProviders map[string]wire.OIDCProvider
	// requests means that the fleet has [wire.FeatureRequests].
	requests bool
	// byKind has the documents of each kind in order of precedence.
	byKind map[string][]*document.Document
	// byID has the Namespaces and ConfigMaps, which are only looked up.
	byID map[string]*document.Document

	grants    map[grant]bool
	caBundles map[string]string // by ID of the ConfigMap; "" if it is invalid
	// limitedCAs caches the results of limitClientChains.
	limitedCAs map[depthQuery]limitedCA
	labels     map[string]labels.Set // by namespace
	services   map[string]*service
	parents    map[string]*parent // Gateways and ListenerSets by ID
	ports      map[portKey]*port
	bound      map[portKey]*port // by the port that Envoy binds
	// routeFilters has the HTTPRouteFilters by ID.
	routeFilters map[string]*checkedFilter
	// hostnames counts the hostnames of all attachments.
	hostnames int

	routes     map[string]*route // by ID
	routeOrder []*route
	// policies are in order of precedence within each kind.
	policies []*policy
	claims   map[scope]*policy
	labelled map[labelKey][]*document.Document
	// protocolTargets caches the results of hasOwnProtocol.
	protocolTargets map[string]bool
	// selections counts the documents that target selectors have been compared with.
	selections int
	// sharedPolicyFilters means that the fleet has [wire.FeaturePolicies].
	sharedPolicyFilters bool

	ingressState

	// role is nil unless the fleet is split. isEntangled is [summary.isEntangled].
	role        *role
	isEntangled bool
	// shadows counts the unreachable matches.
	shadows int

	problems  []Problem
	newer     []NewerUse
	endpoints map[string]Location
	status    map[string]func() any
}

func newBuilder(ctx context.Context, in Input) *builder {
	b := &builder{
		fleet: in.Fleet, oidcProviders: in.OIDCProviders,
		ctx: ctx, kubernetes: in.KubernetesSemantics, env: recorder{newAnswers(), in.Environment}, written: in.Written,
		requests: slices.Contains(in.Features, wire.FeatureRequests),
		byKind:   map[string][]*document.Document{}, byID: map[string]*document.Document{},
		grants: map[grant]bool{}, caBundles: map[string]string{}, services: map[string]*service{},
		labels: map[string]labels.Set{}, parents: map[string]*parent{}, ports: map[portKey]*port{}, bound: map[portKey]*port{},
		routes: map[string]*route{}, claims: map[scope]*policy{}, labelled: map[labelKey][]*document.Document{},
		sharedPolicyFilters: slices.Contains(in.Features, wire.FeaturePolicies),
		routeFilters:        map[string]*checkedFilter{},
		endpoints:           map[string]Location{}, status: make(map[string]func() any, len(in.Documents)),
	}
	b.validator = in.Validator
	b.earlier = in.IngressHistory
	b.legacyIngresses = !slices.Contains(in.Features, wire.FeatureIngressParity)
	for _, doc := range in.Documents {
		kind := kindOf(doc.ID)
		if b.byKind[kind] = append(b.byKind[kind], doc); kind == "Namespace" || kind == "ConfigMap" {
			b.byID[doc.ID] = doc
		}
	}
	for _, docs := range b.byKind {
		sortByPrecedence(docs)
	}
	return b
}

// sortByPrecedence reads each creation time only once, since that costs more than a comparison.
func sortByPrecedence(docs []*document.Document) {
	type dated struct {
		created int64
		doc     *document.Document
	}
	all := make([]dated, len(docs))
	for i, doc := range docs {
		all[i] = dated{created(doc.Object), doc}
	}
	slices.SortFunc(all, func(x, y dated) int {
		if x.created != y.created {
			return cmp.Compare(x.created, y.created)
		}
		return strings.Compare(x.doc.ID, y.doc.ID)
	})
	for i, x := range all {
		docs[i] = x.doc
	}
}

// created returns a document's creation time. A document without one counts as the newest, as it
// would be if it were applied to the cluster that the others came from.
func created(object metav1.Object) int64 {
	if t := object.GetCreationTimestamp(); !t.IsZero() {
		return t.Unix()
	}
	return math.MaxInt64
}

func kindOf(id string) string {
	kind, _, _ := strings.Cut(id, "/")
	return kind
}

// processor adds the documents of one kind to the graph.
type processor struct {
	kind    string
	process func(*document.Document)
}

func processorOf[T metav1.Object](kind string, process func(id string, object T)) processor {
	return processor{kind, func(doc *document.Document) {
		if object, ok := doc.Object.(T); ok {
			process(doc.ID, object)
		}
	}}
}

// processors returns a processor for each kind. Each may use the results of those before it.
func (b *builder) processors() []processor {
	return []processor{
		{"Namespace", func(*document.Document) {}}, // only looked up
		{"ConfigMap", func(*document.Document) {}},
		processorOf("ReferenceGrant", b.addReferenceGrant),
		processorOf("Service", b.addService),
		processorOf("Gateway", b.addGateway),
		processorOf(kinds.Ingress, b.addIngress), // expandIngresses then adds documents of the other kinds
		processorOf("Backend", b.addBackend),
		processorOf("HTTPRouteFilter", b.addHTTPRouteFilter),
		processorOf("BackendTLSPolicy", b.addBackendTLSPolicy),
		processorOf("ListenerSet", b.addListenerSet),
		processorOf("GRPCRoute", b.addGRPCRoute),
		processorOf("HTTPRoute", b.addHTTPRoute),
		processorOf("TLSRoute", b.addTLSRoute),
		processorOf("TCPRoute", b.addTCPRoute),
		processorOf("UDPRoute", b.addUDPRoute),
		processorOf("ClientTrafficPolicy", b.addClientTrafficPolicy),
		processorOf("SecurityPolicy", b.addSecurityPolicy),
		processorOf("BackendTrafficPolicy", b.addBackendTrafficPolicy),
	}
}

func (b *builder) build() error {
	for _, p := range b.processors() {
		for _, doc := range b.byKind[p.kind] {
			b.checkAnnotationNames(doc)
			p.process(doc)
			if err := b.checkLimits(); err != nil {
				return err
			}
		}
		if p.kind == kinds.Ingress {
			if err := b.expandIngresses(); err != nil {
				return err
			}
		}
	}
	if err := b.attachPolicies(); err != nil {
		return err
	}
	b.protectAliases()
	b.configureIngressClients()
	for _, r := range b.routeOrder {
		b.widenInvalidMatches(r)
	}
	for _, doc := range slices.Concat(b.byKind["Gateway"], b.byKind["ListenerSet"]) {
		p := b.parents[doc.ID]
		p.summarizeListeners()
		for _, l := range p.listeners {
			b.closeHostname(l)
		}
	}
	b.closeOutrankingPaths()
	b.noteUnusedPolicies()
	b.adviseOnSiteRoutes()
	return nil
}
