package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxSize bounds the objects of a part, in bytes as the server sends them. A million endpoints have as many.
const maxSize = 4 * registry.MaxAnswer

// part has the objects of one kind in a namespace. A Reflector keeps it up to date.
type part struct {
	*view

	api, resource, namespace, selector string
	kind                               runtime.Object
	// wanted has the services that depend on the objects, by their names in Kubernetes. For nodes, all of them have the name "".
	wanted map[string][]*fsmpb.SourceService

	// Only the goroutine that follows the part uses these.
	version string // of the last list
	again   func() // ends the watch, which begins a new list

	// The lock of the view guards these.
	objects *objects
	err     error // why the objects are not known
}

// errUnread is the error of a part at the beginning.
var errUnread = errors.New("the objects have not been read yet")

func (p *part) String() string {
	if p.namespace == "" {
		return p.resource
	}
	return p.resource + " in namespace " + p.namespace
}

// objects are records of those objects that are wanted.
type objects struct {
	services map[string]string            // by the name of the object
	of       map[string]map[string]object // by service, then name
	size     int
}

func newObjects() *objects {
	return &objects{services: map[string]string{}, of: map[string]map[string]object{}}
}

func (o *objects) remove(name string) (service string, x object) {
	service = o.services[name]
	x = o.of[service][name]
	o.size -= x.size
	delete(o.services, name)
	delete(o.of[service], name)
	return service, x
}

func (o *objects) add(name, service string, x object) {
	if o.of[service] == nil {
		o.of[service] = map[string]object{}
	}
	o.services[name], o.of[service][name] = service, x
	o.size += x.size
}

// set takes a new or changed object. It returns the services whose endpoints may have changed.
func (p *part) set(all *objects, x any) []*fsmpb.SourceService {
	about, err := meta.Accessor(x)
	if err != nil {
		return nil // all kinds have a name
	}
	service, now := read(x)
	now.labels = p.localityLabels(about.GetLabels())
	before, old := all.remove(about.GetName())
	if p.wanted[service] != nil {
		all.add(about.GetName(), service, now)
	}
	if old.size = now.size; before == service && reflect.DeepEqual(old, now) {
		return nil
	}
	if before == service {
		return p.wanted[service]
	}
	return slices.Concat(p.wanted[before], p.wanted[service])
}

// replace takes a new list.
func (p *part) replace(all *objects) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.objects = all
	if errors.Is(p.err, errUnread) {
		p.err = nil // after a refusal, the watch must begin too
	}
	p.answer(p.all())
}

// fail says why the objects are not known; nil: they are.
func (p *part) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil && err == nil {
		return
	}
	p.err = err
	p.answer(p.all())
}

func (p *part) all() []*fsmpb.SourceService {
	return slices.Concat(slices.Collect(maps.Values(p.wanted))...)
}

// Add implements cache.ReflectorStore.
func (p *part) Add(x any) error { return p.Update(x) }

// Update implements cache.ReflectorStore.
func (p *part) Update(x any) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer(p.set(p.objects, x))
	if p.objects.size > maxSize {
		p.again()
	}
	return nil
}

// Delete implements cache.ReflectorStore.
func (p *part) Delete(x any) error {
	about, err := meta.Accessor(x)
	if err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	service, _ := p.objects.remove(about.GetName())
	p.answer(p.wanted[service])
	return nil
}

// Replace implements cache.ReflectorStore. The objects are there already.
func (*part) Replace([]any, string) error { return nil }

// Resync implements cache.ReflectorStore.
func (*part) Resync() error { return nil }

// Bookmark implements cache.ReflectorBookmarkStore: the server tells each minute that nothing has changed.
func (p *part) Bookmark(string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tell()
	return nil
}
