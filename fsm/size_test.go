package fsm_test

import (
	"bytes"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"google.golang.org/protobuf/runtime/protoimpl"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// memory adds up what values take, each shared one once.
type memory struct {
	seen  map[unsafe.Pointer]bool
	bytes uint64
}

// stateBytes returns how much memory the rows of a state take. The outbox has bounds of its own.
func stateBytes(s *fsm.State) uint64 {
	m := &memory{seen: map[unsafe.Pointer]bool{}}
	v := reflect.ValueOf(s).Elem()
	for i := range v.NumField() {
		if v.Type().Field(i).Name != "outbox" {
			m.within(v.Field(i))
		}
	}
	return m.bytes
}

// allocate counts memory that has not been seen yet, about as the runtime rounds it.
func (m *memory) allocate(at unsafe.Pointer, size uint64) bool {
	if at == nil || size == 0 || m.seen[at] {
		return false
	}
	m.seen[at] = true
	if size > 64 {
		step := uint64(1) << (bits.Len64(size) - 4)
		size = (size + step - 1) / step * step
	}
	m.bytes += (size + 7) / 8 * 8
	return true
}

// within counts what a value points to.
func (m *memory) within(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if m.allocate(v.UnsafePointer(), uint64(v.Type().Elem().Size())) {
			m.within(v.Elem())
		}
	case reflect.Interface:
		if !v.IsNil() {
			m.within(v.Elem())
		}
	case reflect.Chan:
		m.allocate(v.UnsafePointer(), 96)
	case reflect.String:
		m.allocate(unsafe.Pointer(unsafe.StringData(v.String())), uint64(v.Len()))
	case reflect.Slice:
		if m.allocate(v.UnsafePointer(), uint64(v.Cap())*uint64(v.Type().Elem().Size())) && v.Type().Elem().Kind() != reflect.Uint8 {
			for i := range v.Len() {
				m.within(v.Index(i))
			}
		}
	case reflect.Map:
		slots := uint64(min(v.Len(), 1) * 8) // an empty one has none
		for slots*7/8 < uint64(v.Len()) {
			slots *= 2
		}
		if m.allocate(v.UnsafePointer(), 48+slots*(1+uint64(v.Type().Key().Size()+v.Type().Elem().Size()))) {
			for it := v.MapRange(); it.Next(); {
				m.within(it.Key())
				m.within(it.Value())
			}
		}
	case reflect.Struct:
		switch {
		case v.Type() == reflect.TypeFor[protoimpl.MessageState](): // it points to what all messages share
		case strings.HasPrefix(v.Type().Name(), "table["):
			m.table(reflect.NewAt(v.Type(), v.Addr().UnsafePointer()))
		default:
			for i := range v.NumField() {
				m.within(v.Field(i))
			}
		}
	}
}

// table counts the rows of a table that no other table has. Its nodes have types that only their package knows: a table has a root of
// its own, and each row at most one node of four places, and its leaf.
func (m *memory) table(t reflect.Value) {
	m.bytes += 80 + 8*uint64(min(t.MethodByName("Len").Call(nil)[0].Int(), 256))
	for key, row := range t.MethodByName("All").Call(nil)[0].Seq2() {
		if k := key.Bytes(); len(k) == 0 || m.allocate(key.UnsafePointer(), uint64(len(k))) {
			m.bytes += 80 + 40 + uint64(row.Type().Size())
			m.within(row)
		}
	}
}

// drawn makes rows of random shapes: few large texts, or many small ones.
type drawn struct {
	*rand.Rand
	m     *machine
	batch uint64
	long  int // bytes of a text, at most
	many  int // elements of a list, at most
}

func (d *drawn) text(least int) string {
	return strings.Repeat(string(rune('a'+d.IntN(26))), least+d.IntN(d.long+1)) + fmt.Sprint(d.IntN(1000))
}

func (d *drawn) texts() []string {
	out := make([]string, d.IntN(d.many+1))
	for i := range out {
		out[i] = d.text(0)
	}
	return out
}

func (d *drawn) labels() map[string]string {
	out := map[string]string{}
	for i, text := range d.texts() {
		out[fmt.Sprint(i, text[:min(len(text), 100)])] = text
	}
	return out
}

func (d *drawn) strategy() *fsmpb.Strategy {
	s := fsm.Preset("prove")
	for range min(d.IntN(d.many+1), 18) {
		s.Steps = append(s.Steps, &fsmpb.StrategyStep{Selector: "a=" + d.text(0)[:1]})
	}
	return s
}

// rows of each kind, of which a test makes many.
var rows = map[string]func(d *drawn, i int) *fsmpb.Command{
	"tenants": func(d *drawn, i int) *fsmpb.Command {
		c := putTenant(fmt.Sprint("t", i))
		c.GetPutTenant().Labels = d.labels()
		return c
	},
	"fleets": func(d *drawn, i int) *fsmpb.Command {
		c := putFleet("default", fmt.Sprint("f", i%40))
		c.GetPutFleet().Labels, c.GetPutFleet().Settings = d.labels(), &fsmpb.FleetSettings{Strategy: d.strategy()}
		return c
	},
	"revisions": func(d *drawn, i int) *fsmpb.Command {
		if fleet := fmt.Sprint("f", i%4); i < 4 {
			return putFleet("default", fleet)
		} else if i%9 == 0 {
			return rollback(fleet, uint64(i/8))
		}
		var upsert []*fsmpb.Resource
		for range 1 + d.IntN(5) {
			r := resource(fsm.TypeCluster, d.text(1), d.text(0))
			r.Aliases, r.Binds = d.texts(), d.texts()
			for _, text := range d.texts() {
				r.References = append(r.References, &fsmpb.Reference{Kind: fsmpb.Reference_ROUTE, Name: text, Path: "a"})
			}
			upsert = append(upsert, r)
		}
		c := change(fmt.Sprint("f", i%4), upsert...)
		c.GetChangeFleet().Message, c.GetChangeFleet().Force = d.text(0), true
		c.GetChangeFleet().Mode = fsmpb.ChangeFleet_Mode(d.IntN(2))
		c.GetChangeFleet().Strategy = d.strategy()
		return c
	},
	"endpoints": func(d *drawn, i int) *fsmpb.Command { return putEndpoints(fmt.Sprint(d.text(0), i), d.text(0)) },
	"past endpoints": func(d *drawn, i int) *fsmpb.Command {
		return putEndpoints(strings.Repeat("x", d.long)+fmt.Sprint(i%(1+d.many)), d.text(0)+fmt.Sprint(i))
	},
	"past secrets": func(d *drawn, i int) *fsmpb.Command {
		c := putSecret(strings.Repeat("x", d.long)+fmt.Sprint(i%(1+d.many)), d.text(0)+fmt.Sprint(i))
		c.GetPutSecret().Fleets = d.texts()
		return c
	},
	"secrets": func(d *drawn, i int) *fsmpb.Command {
		c := putSecret(fmt.Sprint(d.text(0), i), d.text(0))
		c.GetPutSecret().Fleets = d.texts()
		for range d.texts() {
			info := c.GetPutSecret().Info
			info.Certificates = append(info.Certificates, &fsmpb.Certificate{Subject: d.text(0), DnsNames: d.texts()})
		}
		return c
	},
	"accounts": func(d *drawn, i int) *fsmpb.Command {
		if i%2 == 0 {
			return putTenant(fmt.Sprint("t", i/2))
		}
		return putAccount(fmt.Sprint("t", i/2), d.text(1), "")
	},
	"issuers": func(d *drawn, i int) *fsmpb.Command {
		c := putIssuer("default", fmt.Sprint(d.text(0), i), d.text(0))
		c.GetPutIssuer().Spec.Email, c.GetPutIssuer().Spec.Sealed = d.text(0), []byte(d.text(0))
		return c
	},
	"certificates": func(d *drawn, i int) *fsmpb.Command {
		name := fmt.Sprint(strings.Repeat("x", d.long), i/2)
		if row, ok := d.m.state.Certificate("default", name); ok {
			return recordCertificate("default", name, row.Index, &fsmpb.CertificateProgress{
				Sealed: []byte(d.text(0)), KeyId: "k1", Order: d.text(0), Detail: d.text(0), Version: d.text(0), AuthorityId: d.text(0),
			})
		} else if i == 0 {
			return putIssuer("default", "ca", "")
		}
		c := putCertificate("default", name, "ca", d.texts()...)
		c.GetPutCertificate().Spec.Fleets = d.texts()
		return c
	},
	"sources": func(d *drawn, i int) *fsmpb.Command {
		names := d.texts()
		slices.Sort(names)
		c := putSource(fmt.Sprint(d.text(0), i), names...)
		for _, s := range c.GetPutSource().Spec.Services {
			s.Where = []*fsmpb.Pair{{Key: d.text(0), Value: d.text(0)}}
		}
		return c
	},
	"parts": func(d *drawn, i int) *fsmpb.Command {
		name := fmt.Sprint(strings.Repeat("x", d.long), i/2)
		if i%2 == 0 {
			return putSource(name, "web")
		}
		return d.m.reportSource(name, &fsmpb.SourceStatus{Detail: d.text(0)}, found("web", d.texts()...))
	},
	"bindings": func(d *drawn, i int) *fsmpb.Command {
		return putBinding(fmt.Sprint(d.text(0), i), d.text(1), fsmpb.Grant_VIEWER, "default", d.text(0))
	},
	"tokens": func(_ *drawn, i int) *fsmpb.Command { return putToken(fmt.Sprint("token", i), 0, "default") },
	"join tokens": func(d *drawn, i int) *fsmpb.Command {
		return putJoinToken(fmt.Sprint(d.text(0), i), "edge", 1, func(c *fsmpb.PutJoinToken) { c.Xds = d.texts() })
	},
	"agents": func(d *drawn, i int) *fsmpb.Command {
		if i == 0 {
			return putJoinToken("k", "edge", 1000, func(c *fsmpb.PutJoinToken) { c.Xds = d.texts() })
		}
		id := fmt.Sprint(strings.Repeat("x", min(d.long, 200)), (i+1)/2)
		if i%2 == 0 {
			return recordCrash(id, id, d.text(0))
		}
		return joinAgent("k", id, id)
	},
	"upgrades": func(d *drawn, i int) *fsmpb.Command {
		var ids []string
		for n := range d.many {
			ids = append(ids, fmt.Sprint("m", n))
		}
		switch {
		case i == 0:
			return putJoinToken("k", "edge", 1000)
		case i <= d.many:
			return joinAgent("k", ids[i-1], ids[i-1])
		}
		return startUpgrade("o", "2", true, append(allRun("1="+d.text(0), ids[1:]...), "m0=1")...)
	},
	"revocations": func(d *drawn, i int) *fsmpb.Command {
		c := revoke(fmt.Sprintf("%064d", i), 0)
		c.GetRevokeCertificate().Message = d.text(0)
		return c
	},
	"proxies": func(d *drawn, i int) *fsmpb.Command {
		id := fmt.Sprint(d.text(0), i)
		var reports []*fsmpb.ProxyReport
		for stream := range uint64(1 + d.IntN(d.many)) {
			r := connected("default", id, stream, "edge")
			r.GetConnected().Labels = d.labels()
			no := rejected(id, stream, fmt.Sprint("type", stream), d.text(0))
			no.GetRejected().Resources = d.texts()
			reports = append(reports, r, no)
		}
		d.batch++
		return report("n1", 1, d.batch, reports...)
	},
	"answers": func(d *drawn, i int) *fsmpb.Command {
		c := keyed(deleteFleet("default", d.text(0), false), fmt.Sprint(d.text(0), i), "r")
		c.By = d.text(0)
		return c
	},
}

// stored returns what is counted for all rows.
func stored(s *fsm.State) uint64 {
	u := s.Used()
	return u.Content + u.History + u.Proxies + u.Answers
}

// TestRowsAreCountedWhole: what is counted is never much less than the memory that rows take, whatever
// their shape, also when they are read from a snapshot and share nothing.
func TestRowsAreCountedWhole(t *testing.T) {
	t.Parallel()
	for kind, row := range rows {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			for seed := range short.Seeds(t, 6) {
				m := newMachine(t)
				empty := stateBytes(m.state)
				r := rand.New(rand.NewPCG(seed, 0))
				d := &drawn{Rand: r, m: m, long: []int{1, 30, 1000}[r.IntN(3)], many: []int{1, 4, 60}[r.IntN(3)]}
				for i := 0; i < 120 && stored(m.state) < 2<<20; i++ {
					m.do(row(d, i))
				}
				wantCounted(t, m.state)
				read, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
				if err != nil {
					t.Fatal(err)
				}
				counted := stored(m.state)
				for from, s := range map[string]*fsm.State{"the log": m.state, "a snapshot": read} {
					if takes := stateBytes(s) - empty; takes > counted+counted/10 {
						t.Errorf("seed %d, texts of up to %d bytes, lists of up to %d: rows from %s take %d bytes, %d are counted",
							seed, d.long, d.many, from, takes, counted)
					}
				}
				t.Logf("seed %d, long %d, many %d: counted %d, take %d", seed, d.long, d.many, counted, stateBytes(read)-empty)
			}
		})
	}
}
