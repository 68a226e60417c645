package encoded

// Fields of Any and TypedExtensionConfig.
const (
	AnyType         = 1
	AnyValue        = 2
	ExtensionConfig = 2
)

// WrappedValue is the only field of BoolValue and the other wrapper types.
const WrappedValue = 1

// Fields of Listener and ApiListener.
const (
	ListenerChains       = 3
	ListenerAPI          = 19
	ListenerDefaultChain = 25
	APIConfig            = 1
)

// Fields of FilterChain, FilterChainMatch and TransportSocket.
const (
	ChainMatch       = 1
	ChainFilters     = 3
	ChainSocket      = 6
	ChainName        = 7
	MatchServerNames = 11
	SocketConfig     = 3
)

// Fields of a network Filter and its ExtensionConfigSource. An HttpFilter has the same FilterName.
const (
	FilterName      = 1
	FilterConfig    = 4
	FilterDiscovery = 5
	DiscoverySource = 1
)

// Fields of TcpProxy.
const (
	TCPProxyStats   = 1
	TCPProxyCluster = 2
)

// Fields of HttpConnectionManager and Rds.
const (
	ManagerStats   = 2
	ManagerRDS     = 3
	ManagerTable   = 4
	ManagerFilters = 5
	ManagerScopes  = 31
	RDSSource      = 1
	RDSName        = 2
)

// Fields of ScopedRoutes, ScopedRouteConfigurationsList and ScopedRds.
const (
	ScopesName      = 1
	ScopesRDSSource = 3
	ScopesList      = 4
	ScopesSRDS      = 5
	ListScopes      = 1
	SRDSSource      = 1
)

// Fields of ScopedRouteConfiguration and its Key.
const (
	ScopeName      = 1
	ScopeTableName = 2
	ScopeKey       = 3
	ScopeTable     = 5
	KeyFragments   = 1
	FragmentText   = 1
)

// Fields of RouteConfiguration, which is called a table here, and Vhds.
const (
	TableName             = 1
	TableHosts            = 2
	TableValidateClusters = 7
	TableVHDS             = 9
	TableBodyLimit        = 11
	VHDSSource            = 1
)

// Fields of VirtualHost.
const (
	HostName    = 1
	HostDomains = 2
	HostRoutes  = 3
	HostMatcher = 21
)

// Fields of Route and DirectResponseAction.
const (
	RouteMatch     = 1
	RouteAction    = 2
	RouteMetadata  = 4
	RouteResponse  = 7
	RouteFilters   = 13
	RouteName      = 14
	RouteStats     = 19
	ResponseStatus = 1
	ResponseBody   = 2
)

// Fields of RouteAction, WeightedCluster and its ClusterWeight.
const (
	ActionCluster  = 1
	ActionWeighted = 3
	ActionHost     = 6
	WeightedItems  = 1
	ItemName       = 1
)

// Fields of Cluster, its EdsClusterConfig and its CommonLbConfig.
const (
	ClusterName         = 1
	ClusterEDS          = 3
	ClusterChecks       = 8
	ClusterMetadata     = 25
	ClusterBalancing    = 27
	ClusterStats        = 28
	ClusterAssignment   = 33
	EDSService          = 2
	BalancingByLocality = 3
)

// Fields of ClusterLoadAssignment, LocalityLbEndpoints, Locality, LbEndpoint and Endpoint.
const (
	AssignmentName       = 1
	AssignmentLocalities = 2
	LocalityPlace        = 1
	LocalityItems        = 2
	LocalityWeight       = 3
	LocalityPriority     = 5
	PlaceRegion          = 1
	PlaceZone            = 2
	ItemEndpoint         = 1
	ItemHealth           = 2
	ItemWeight           = 4
	EndpointAddress      = 1
)
