package controller

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	discoveryclient "k8s.io/client-go/kubernetes/typed/discovery/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/tools/record"

	"github.com/org/envoy-control-plane/api/client"
)

// Config holds a controller's settings and dependencies.
type Config struct {
	// API is a client for the controller's tenant.
	API        *client.Client
	Kubernetes *rest.Config
	// Name is the controllerName of the GatewayClasses to serve.
	Name string
	// ServiceType is the type of each Gateway's Service. If it is empty, no Service is created.
	ServiceType corev1.ServiceType
	// ReachNodes makes proxies send traffic to node ports instead of pods.
	ReachNodes                bool
	LeaseNamespace, LeaseName string

	Log      *slog.Logger
	Registry prometheus.Registerer
}

// The timing of leader election, as in Kubernetes' own controllers.
const leaseDuration, renewDeadline, retryPeriod = 15 * time.Second, 10 * time.Second, 2 * time.Second

// component names the controller in Events and in managed fields.
const component = "envoy-gateway-controller"

// Controller is one replica of the controller.
type Controller struct {
	Config

	kube    *kubernetes
	objects objects
	metrics *metrics
}

// kubernetes holds the clients of the API server.
type kubernetes struct {
	dynamic   dynamic.Interface
	core      *coreclient.CoreV1Client
	discovery *discoveryclient.DiscoveryV1Client
	leases    *coordinationclient.CoordinationV1Client
}

func newKubernetes(base *rest.Config) (*kubernetes, error) {
	config := rest.CopyConfig(base)
	config.QPS = -1 // the number of workers limits the load, and the server's flow control does too
	config.ContentType = runtime.ContentTypeProtobuf
	config.WarningHandler = rest.NoWarnings{}
	leases := rest.CopyConfig(config)
	leases.Timeout = renewDeadline / 2 // one hung request must not cost the Lease
	var k kubernetes
	var errs [4]error
	k.dynamic, errs[0] = dynamic.NewForConfig(config)
	k.core, errs[1] = coreclient.NewForConfig(config)
	k.discovery, errs[2] = discoveryclient.NewForConfig(config)
	k.leases, errs[3] = coordinationclient.NewForConfig(leases)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("create a Kubernetes client: %w", err)
	}
	return &k, nil
}

// rest returns the client for the core group or for EndpointSlices.
func (k *kubernetes) rest(group string) rest.Interface {
	if group == "" {
		return k.core.RESTClient()
	}
	return k.discovery.RESTClient()
}

// New returns a controller. It connects to nothing.
func New(config Config) (*Controller, error) {
	kube, err := newKubernetes(config.Kubernetes)
	if err != nil {
		return nil, err
	}
	cached, err := newObjects(kube, config.ReachNodes, config.Log)
	if err != nil {
		return nil, err
	}
	return &Controller{Config: config, kube: kube, objects: cached, metrics: newMetrics(config.Registry)}, nil
}

// Ready returns nil once the replica could take over as leader.
func (c *Controller) Ready() error { return c.objects.synced() }

// Run runs the replica until the context ends. It outlasts outages of the API server and the nodes.
func (c *Controller) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { c.objects.run(ctx) })
	background.Go(func() { wait.UntilWithContext(ctx, c.observeToken, auditEvery) })

	events := record.NewBroadcaster(record.WithContext(ctx))
	defer events.Shutdown()
	events.StartRecordingToSink(&coreclient.EventSinkImpl{Interface: c.kube.core.Events("")})
	recorder := events.NewRecorder(runtime.NewScheme(), corev1.EventSource{Component: component})

	host, _ := os.Hostname() // it only makes the identity readable
	identity := host + "_" + rand.Text()
	for ctx.Err() == nil && c.objects.waitUntilSynced(ctx) == nil {
		if err := c.campaign(ctx, identity, recorder); err != nil {
			return err
		}
	}
	return nil
}

// campaign waits for the Lease, and leads until the Lease is lost or the context ends.
func (c *Controller) campaign(ctx context.Context, identity string, recorder record.EventRecorder) error {
	elected := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: c.LeaseNamespace, Name: c.LeaseName},
			Client:    c.kube.leases, LockConfig: resourcelock.ResourceLockConfig{Identity: identity},
		},
		LeaseDuration: leaseDuration, RenewDeadline: renewDeadline, RetryPeriod: retryPeriod, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(term context.Context) { elected <- term },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return fmt.Errorf("set up leader election: %w", err)
	}
	// The Lease is released only after the workers have stopped.
	election, resign := context.WithCancel(context.WithoutCancel(ctx))
	var electing sync.WaitGroup
	defer electing.Wait()
	defer resign()
	electing.Go(func() { elector.Run(election) })

	select {
	case <-ctx.Done():
		return nil
	case term := <-elected:
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(term, cancel)()
		return newLeader(c, recorder).run(ctx)
	}
}
