package wire

import (
	"encoding/json"
	"strconv"
	"time"
)

// SourceDefinition says where the leader finds the endpoints of services. It has exactly one registry: Consul, Kubernetes, DNS, HTTP
// or Nomad.
type SourceDefinition struct {
	Consul     *SourceServer     `json:"consul,omitempty"`
	Kubernetes *SourceKubernetes `json:"kubernetes,omitempty"`
	DNS        *SourceDNS        `json:"dns,omitempty"`
	HTTP       *SourceHTTP       `json:"http,omitempty"`
	Nomad      *SourceServer     `json:"nomad,omitempty"`
	// Priority, Region, Zone and KeepLast are for all services that say nothing else. 0 is the highest priority.
	Priority uint32 `json:"priority,omitempty"`
	Region   string `json:"region,omitempty"`
	Zone     string `json:"zone,omitempty"`
	KeepLast string `json:"keep_last,omitempty"`
	// Every is how often HTTP is asked, such as "5s".
	Every string `json:"every,omitempty"`
	// Services by their names here.
	Services map[string]SourceService `json:"services"`
}

// SourceServer is a server with an address.
type SourceServer struct {
	Address string `json:"address"`
	// Secret names the credential, which must be for the address.
	Secret string `json:"secret,omitempty"`
	// CA signs the server's certificate, in PEM; absent: that of the secret, or those of the system.
	CA string `json:"ca,omitempty"`
	// Datacenter is only for Consul. Both default to those of the server or token.
	Datacenter string `json:"datacenter,omitempty"`
	Namespace  string `json:"namespace,omitempty"`
}

// SourceKubernetes is the API server of a Kubernetes cluster.
type SourceKubernetes struct {
	// Address is a URL, or "in-cluster" to use the nodes' own API server and service account.
	Address string `json:"address"`
	Secret  string `json:"secret,omitempty"`
	CA      string `json:"ca,omitempty"`
	// Reach is "pods", the default, or "nodes" for node ports.
	Reach string `json:"reach,omitempty"`
}

// SourceDNS are name servers; without any, those of the nodes.
type SourceDNS struct {
	Servers []string `json:"servers,omitempty"`
}

// SourceHTTP is a server that answers in the format of Prometheus' HTTP service discovery.
type SourceHTTP struct {
	URL    string `json:"url"`
	Secret string `json:"secret,omitempty"`
	CA     string `json:"ca,omitempty"`
	// Every is another place for SourceDefinition.Every. No answer has it.
	Every string `json:"every,omitempty"`
}

// SourceService says how to find the endpoints of a service. All of it may be absent.
type SourceService struct {
	// Service is its name in the registry; absent: the same. Host and SRV are names in the DNS. Where are labels of HTTP.
	Service string            `json:"service,omitempty"`
	Host    string            `json:"host,omitempty"`
	SRV     string            `json:"srv,omitempty"`
	Where   map[string]string `json:"where,omitempty"`
	// Port is a number, or a name that the registry has for it.
	Port Port `json:"port,omitempty"`
	// Tag and Filter choose instances in Consul and Nomad.
	Tag    string `json:"tag,omitempty"`
	Filter string `json:"filter,omitempty"`

	Priority *uint32 `json:"priority,omitempty"`
	Weight   uint32  `json:"weight,omitempty"`
	Region   string  `json:"region,omitempty"`
	Zone     string  `json:"zone,omitempty"`
	KeepLast string  `json:"keep_last,omitempty"`
}

// Port is the name or the number of a port. JSON may have a number.
type Port string

// UnmarshalJSON implements json.Unmarshaler.
func (p *Port) UnmarshalJSON(raw []byte) error {
	var number uint16
	if json.Unmarshal(raw, &number) == nil {
		*p = Port(strconv.Itoa(int(number)))
		return nil
	}
	return json.Unmarshal(raw, (*string)(p))
}

// SourcePut is the body of a PUT of a source.
type SourcePut struct {
	// Name may be absent. It is there so that a file can be the body.
	Name string `json:"name,omitempty"`
	SourceDefinition
}

// Source is a registry that the leader follows.
type Source struct {
	Name   string `json:"name"`
	Tenant string `json:"tenant"`
	SourceDefinition
	Index  uint64       `json:"index"`
	At     time.Time    `json:"at"`
	By     string       `json:"by"`
	Status SourceStatus `json:"status"`
}

// States of a SourceStatus, and of a SourceServiceStatus.
const (
	SourceStarting  = "starting"
	SourceFollowing = "following"
	SourceFailing   = "failing"
	SourceHeld      = "held"
	SourceEmpty     = "empty"
)

// SourceStatus is how far the leader is with a source.
type SourceStatus struct {
	// State is SourceHeld if the source has lost so much at once that its endpoints stay.
	State  string `json:"state"`
	Detail string `json:"detail,omitempty"`
	// Since is when this state began, and Answered when the source has answered last; absent if the leader does not say.
	Since    *time.Time            `json:"since,omitempty"`
	Answered *time.Time            `json:"answered,omitempty"`
	Services []SourceServiceStatus `json:"services"`
	// CredentialExpires is when the source's token or client certificate expires, if that is known.
	CredentialExpires *time.Time `json:"credential_expires,omitempty"`
}

// SourceServiceStatus is what a service has from a source.
type SourceServiceStatus struct {
	Name string `json:"name"`
	// State is SourceEmpty if the source has none left, and SourceHeld if fewer than the service keeps.
	State     string `json:"state"`
	Endpoints int    `json:"endpoints"`
	Detail    string `json:"detail,omitempty"`
}

// SourceWritten answers a PUT of a source, and its release.
type SourceWritten struct {
	Name      string `json:"name"`
	Tenant    string `json:"tenant"`
	Index     uint64 `json:"index"`
	Unchanged bool   `json:"unchanged,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"`
	// Services are what a dry run has found.
	Services []SourceFound `json:"services,omitempty"`
	// Notices are advice, as in Changed.
	Notices []FieldError `json:"notices,omitempty"`
}

// SourceFound says what a source would change of a service. Adds and Removes are addresses with ports.
type SourceFound struct {
	Name    string   `json:"name"`
	Adds    []string `json:"adds"`
	Removes []string `json:"removes"`
	// Keeps is how many endpoints stay.
	Keeps int `json:"keeps"`
	// Detail names skipped entries, or says why the source has no endpoints for the service.
	Detail string `json:"detail,omitempty"`
}

// EndpointsPart is what a service has from one source.
type EndpointsPart struct {
	// Source is empty for what is written by hand.
	Source    string `json:"source"`
	Endpoints int    `json:"endpoints"`
	// Addresses have their ports.
	Addresses []string `json:"addresses"`
	// Aside means that the part is not served: manual endpoints override it, or it is a duplicate.
	Aside bool `json:"aside,omitempty"`
	// Duplicate means that the addresses are served from another part, at the same or a better
	// priority.
	Duplicate bool `json:"duplicate,omitempty"`
}
