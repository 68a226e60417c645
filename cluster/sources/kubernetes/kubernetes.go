package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/internal/outbound"
)

const (
	// maxRequest bounds how long the server may take for a page of a list, and pageSize how many objects it has.
	maxRequest = 10 * time.Second
	pageSize   = 250
	// After a refusal or a lost version, a list begins anew after minPause, then after twice as long each time, up to maxPause.
	minPause, maxPause = 500 * time.Millisecond, 30 * time.Second
)

// Cluster is a Kubernetes cluster.
type Cluster struct {
	registry.Target

	address   *url.URL
	content   rest.ClientContentConfig
	transport *http.Transport
	// A watch has no end, so its length has no limit. That of each event is bounded by client-go.
	lists, watches *http.Client
}

// Open makes a Cluster. It connects to nothing yet.
func Open(t registry.Target) (*Cluster, error) {
	if err := checkNames(t.Spec); err != nil {
		return nil, err
	}
	address, err := url.Parse(t.Spec.GetAddress())
	if err != nil {
		return nil, fmt.Errorf("invalid Kubernetes API server address: %w", err)
	}
	transport, err := t.Transport()
	if err != nil {
		return nil, err
	}
	// Otherwise a watch would wait for ever on a connection that a firewall has forgotten.
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: 30 * time.Second, PingTimeout: 15 * time.Second}
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), discoveryv1.AddToScheme(scheme)); err != nil {
		return nil, fmt.Errorf("register Kubernetes types: %w", err)
	}
	return &Cluster{
		Target: t, address: address, transport: transport,
		lists: outbound.Client(transport, registry.MaxAnswer), watches: outbound.Client(transport, math.MaxInt64),
		content: rest.ClientContentConfig{
			AcceptContentTypes: runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON, ContentType: runtime.ContentTypeProtobuf,
			GroupVersion: corev1.SchemeGroupVersion,
			Negotiator:   runtime.NewClientNegotiator(serializer.NewCodecFactory(scheme).WithoutConversion(), corev1.SchemeGroupVersion),
		},
	}, nil
}

// Follow implements registry.Registry.
func (c *Cluster) Follow(ctx context.Context, tell func(...registry.Answer)) error {
	defer c.transport.CloseIdleConnections()
	group, ctx := errgroup.WithContext(klog.NewContext(ctx, klog.Logger{})) // client-go logs nothing: all errors are told
	for _, p := range newView(c.Spec, tell).parts {
		group.Go(func() error { return c.follow(ctx, p) })
	}
	return group.Wait()
}

// follow keeps a part up to date until ctx ends or the server fails.
func (c *Cluster) follow(ctx context.Context, p *part) error {
	watcher := listed{cache.ListWatch{
		ListWithContextFunc: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
			return &metav1.PartialObjectMetadataList{ListMeta: metav1.ListMeta{ResourceVersion: p.version}}, nil
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) { return c.watch(ctx, p, o) },
	}}
	reflector := cache.NewReflectorWithOptions(&watcher, p.kind, p, cache.ReflectorOptions{Logger: &klog.Logger{}})
	pause := wait.Backoff{Duration: minPause, Factor: 2, Jitter: 1, Steps: math.MaxInt32, Cap: maxPause}.DelayWithReset(clock.RealClock{}, 2*maxPause)
	return pause.Until(ctx, true, true, func(ctx context.Context) (done bool, err error) {
		ctx, p.again = context.WithCancel(ctx)
		defer p.again()
		if err = c.list(ctx, p); err == nil {
			err = reflector.ListAndWatchWithContext(ctx)
		}
		switch refused, _ := errors.AsType[*refusedError](err); {
		case refused == nil: // the watch or ctx has ended
			return false, err
		case refused.status == http.StatusForbidden: // other namespaces may be allowed
			p.fail(refused)
		case refused.status != http.StatusGone:
			return false, refused
		}
		return false, nil
	})
}

// listed tells the Reflector only the version of the list. It would hold all objects in memory before it handed over the first, so list
// has read them.
type listed struct{ cache.ListWatch }

// IsWatchListSemanticsUnSupported keeps the Reflector from reading the list by a watch.
func (*listed) IsWatchListSemanticsUnSupported() bool { return true }

// list reads all objects of a part.
func (c *Cluster) list(ctx context.Context, p *part) error {
	all, o := newObjects(), metav1.ListOptions{Limit: pageSize}
	for {
		page, err := c.page(ctx, p, o)
		if err != nil {
			return err
		}
		about, err := meta.ListAccessor(page)
		if err != nil {
			return p.refused(err)
		}
		if err := meta.EachListItem(page, func(x runtime.Object) error { p.set(all, x); return nil }); err != nil {
			return p.refused(err)
		}
		if all.size > maxSize {
			return &refusedError{text: fmt.Sprintf("read %s: the objects exceed %d MB", p, maxSize>>20)}
		}
		if o.Continue = about.GetContinue(); o.Continue == "" {
			p.version = about.GetResourceVersion()
			p.replace(all)
			return nil
		}
	}
}

func (c *Cluster) page(ctx context.Context, p *part, o metav1.ListOptions) (runtime.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, maxRequest)
	defer cancel()
	r, err := c.request(c.lists, p, o)
	if err != nil {
		return nil, err
	}
	page, err := r.Do(ctx).Get()
	return page, p.refused(err)
}

func (c *Cluster) watch(ctx context.Context, p *part, o metav1.ListOptions) (watch.Interface, error) {
	o.Watch = true
	r, err := c.request(c.watches, p, o)
	if err != nil {
		return nil, err
	}
	w, err := r.Watch(ctx)
	if err != nil {
		return nil, p.refused(err)
	}
	p.fail(nil)
	return w, nil
}

func (c *Cluster) request(client *http.Client, p *part, o metav1.ListOptions) (*rest.Request, error) {
	o.LabelSelector = p.selector
	r := rest.NewRequestWithClient(c.address, "", c.content, client).MaxRetries(0).Verb(http.MethodGet).
		AbsPath(p.api).Namespace(p.namespace).Resource(p.resource).VersionedParams(&o, metav1.ParameterCodec)
	authorization, err := c.Authorization()
	if authorization != "" {
		r.SetHeader("Authorization", authorization)
	}
	return r, err
}

// refusedError is why the server has not answered. It never quotes an answer, which may be of a server that the user cannot reach.
type refusedError struct {
	status int // of HTTP; 0: there is none
	text   string
}

func (e *refusedError) Error() string { return e.text }

func (p *part) refused(err error) error {
	if err == nil {
		return nil
	}
	status, text := 0, "the response is too large, incomplete, or not from a Kubernetes API server"
	if answer, ok := errors.AsType[*apierrors.StatusError](err); ok {
		status = int(answer.ErrStatus.Code)
		text = fmt.Sprintf("the server returned %d %s", status, http.StatusText(status))
	} else if errors.Is(err, context.DeadlineExceeded) {
		text = fmt.Sprintf("no response within %v", maxRequest)
	} else if lost, ok := errors.AsType[*url.Error](err); ok {
		text = registry.Steady(lost).Error()
	}
	return &refusedError{status, fmt.Sprintf("read %s: %s", p, text)}
}
