package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

const (
	stopTime  = 20 * time.Second
	startTime = 10 * time.Second
	syncTime  = 5 * time.Minute // from a broker's start until its copies are in sync
)

// never is a time after the end of every test.
var never = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

// cluster simulates Kubernetes and the nodes in its pods, in the time of package synctest. It fails the test if a
// deletion takes a second broker or region down.
type cluster struct {
	t      *testing.T
	sets   []*fakeSet
	events []string // drains and deletions
	silent bool     // nodes of the old revision do not respond
}

type fakeSet struct {
	name                 string
	revision, generation string // of the template
	brokers              int
	held, converting     bool
	drained              bool
	conversion           time.Duration
	pods                 []*fakePod
}

type fakePod struct {
	uid                  int
	revision, generation string
	crashed, lost        bool      // its process has exited, or its machine is down
	deleted              time.Time // or zero
	readyAt              time.Time // of the pod
	servesAt, syncedAt   time.Time // of the node
}

// newCluster returns regions of that many brokers, whose pods have been running for an hour.
func newCluster(t *testing.T, brokers ...int) *cluster {
	c := &cluster{t: t}
	for i, n := range brokers {
		set := &fakeSet{name: []string{"us-east", "eu-west"}[i], revision: "old", brokers: n}
		for range n {
			set.pods = append(set.pods, &fakePod{uid: 1, revision: "old", readyAt: time.Now().Add(-time.Hour)})
		}
		c.sets = append(c.sets, set)
	}
	return c
}

func (c *cluster) rollout() *Rollout {
	return &Rollout{Kubernetes: &Client{http: &http.Client{Transport: c}, server: "https://kubernetes", tokenFile: os.DevNull}, Nodes: c, Notify: c.t.Logf}
}

// upgrade does what Helm does, with a timeout.
func (c *cluster) upgrade(generation string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	var names []string
	for _, set := range c.sets {
		names = append(names, set.name)
	}
	if err := c.rollout().Hold(ctx, names, generation, nil); err != nil {
		return err
	}
	for _, set := range c.sets {
		set.revision, set.generation = "new", generation
		if !set.held {
			c.t.Errorf("Kubernetes restarts the pods of %s itself", set.name)
		}
	}
	return c.rollout().Restart(ctx, names)
}

func (c *cluster) expect(events string) {
	c.t.Helper()
	if got := strings.Join(c.events, " "); got != events {
		c.t.Errorf("the events are %q, want %q", got, events)
	}
}

func passed(t time.Time) bool { return !time.Now().Before(t) }

func (p *fakePod) ready() bool { return !p.crashed && !p.lost && passed(p.readyAt) }

func (p *fakePod) serves() bool { return p.ready() && p.deleted.IsZero() && passed(p.servesAt) }

func (p *fakePod) synced() bool { return p.serves() && passed(p.syncedAt) }

func (s *fakeSet) works() bool {
	return !s.drained && !slices.ContainsFunc(s.pods, func(p *fakePod) bool { return !p.synced() })
}

// reconcile replaces the pods that have stopped, and fails back.
func (c *cluster) reconcile() {
	for _, set := range c.sets {
		for _, p := range set.pods {
			if p.deleted.IsZero() || p.lost || !passed(p.deleted.Add(stopTime)) {
				continue
			}
			ready := time.Now().Add(startTime)
			serves := ready
			if p.generation != set.generation {
				serves = ready.Add(set.conversion)
			}
			if !set.drained { // otherwise the pod is ready because its gateway has failed over
				ready = serves
			}
			*p = fakePod{uid: p.uid + 1, revision: set.revision, generation: set.generation, readyAt: ready, servesAt: serves, syncedAt: serves.Add(syncTime)}
		}
		if !slices.ContainsFunc(set.pods, func(p *fakePod) bool { return p.uid == 1 || !passed(p.syncedAt.Add(time.Hour)) }) {
			set.drained = false
		}
	}
}

func (c *cluster) find(name string) (*fakeSet, *fakePod) {
	for _, set := range c.sets {
		if set.name == name {
			return set, nil
		}
		for i, p := range set.pods {
			if set.podName(i) == name {
				return set, p
			}
		}
	}
	return nil, nil
}

func (s *fakeSet) podName(i int) string { return fmt.Sprintf("%s-%d", s.name, i+1) }

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	c.reconcile()
	w := httptest.NewRecorder()
	body, _ := io.ReadAll(r.Body)
	name := path.Base(r.URL.Path)
	switch set, p := c.find(name); {
	case set == nil:
		http.NotFound(w, r)
	case r.Method == http.MethodDelete && !strings.Contains(string(body), fmt.Sprintf(`"uid":"%d"`, p.uid)):
		w.WriteHeader(http.StatusConflict)
	case r.Method == http.MethodDelete:
		c.delete(set, p, name)
	case r.Method == http.MethodPatch:
		c.patch(set, body)
	case p != nil:
		io.WriteString(w, p.json(name))
	default:
		io.WriteString(w, set.json())
	}
	return w.Result(), nil
}

func (c *cluster) patch(set *fakeSet, body []byte) {
	var patch struct {
		Metadata struct{ Annotations map[string]*string }
		Spec     struct{ UpdateStrategy struct{ Type string } }
	}
	if err := json.Unmarshal(body, &patch); err != nil {
		c.t.Fatal(err)
	}
	if value, changed := patch.Metadata.Annotations[convertingKey]; changed {
		set.converting = value != nil
	}
	if strategy := patch.Spec.UpdateStrategy.Type; strategy != "" {
		set.held = strategy == "OnDelete"
	}
	if !set.held && !set.works() && len(set.pods) > 1 {
		c.t.Errorf("%s is released before it works", set.name)
	}
}

func (c *cluster) delete(set *fakeSet, p *fakePod, name string) {
	c.events = append(c.events, name)
	switch {
	case !p.ready():
	case p.generation != set.generation:
		if !set.drained && len(c.sets) > 1 {
			c.t.Errorf("%s is stopped without a drain", set.name)
		}
	case !set.works():
		c.t.Errorf("%s is stopped while another broker is down or out of sync", name)
	}
	p.deleted = time.Now()
}

func (s *fakeSet) json() string {
	annotations := fmt.Sprintf(`"geomq/brokers":"%d"`, s.brokers)
	if s.converting {
		annotations += `,"geomq/converting":"true"`
	}
	return fmt.Sprintf(`{"metadata":{"generation":2,"annotations":{%s}},"status":{"observedGeneration":2,"updateRevision":%q},
		"spec":{"replicas":%d,"minReadySeconds":30,"template":{"metadata":{"creationTimestamp":null,"annotations":{"geomq/generation":%q}}}}}`,
		annotations, s.revision, len(s.pods), s.generation)
}

func (p *fakePod) json(name string) string {
	deleted, state := "null", `"running":{"startedAt":"2000-01-01T00:00:00Z"}`
	if !p.deleted.IsZero() {
		deleted = `"` + p.deleted.Format(time.RFC3339) + `"`
	}
	if p.crashed {
		state = `"waiting":{"reason":"CrashLoopBackOff"}`
	}
	ready, since := "True", p.readyAt
	if !p.ready() {
		ready, since = "False", time.Now().Add(-time.Hour)
	}
	return fmt.Sprintf(`{"metadata":{"name":%q,"uid":"%d","deletionTimestamp":%s,"labels":{"controller-revision-hash":%q},"annotations":{"geomq/generation":%q}},
		"status":{"phase":"Running","conditions":[{"type":"Ready","status":%q,"lastTransitionTime":%q}],"containerStatuses":[{"name":"geomq","state":{%s}}]}}`,
		name, p.uid, deleted, p.revision, p.generation, ready, since.Format(time.RFC3339), state)
}

func (c *cluster) Status(context.Context) (st api.Status, err error) {
	err = errors.New("connection refused")
	for _, set := range c.sets {
		region := api.Region{Name: geo.Region(set.name), Configured: true, Standing: states.Decision{State: states.Up}}
		if set.drained {
			region.Standing.State = states.Drained
		}
		log := api.Log{Region: region.Name, Stream: "ORDERS@" + set.name}
		for i, p := range set.pods {
			answering := p.ready() && p.deleted.IsZero()
			if answering && !(c.silent && p.revision == "old") {
				err = nil
			}
			region.Nodes = append(region.Nodes, api.Node{Name: set.podName(i), Admin: set.podName(i), Answering: answering})
			if p.serves() { // a converting node has no logs
				log.Copies = append(log.Copies, api.Copy{Node: set.podName(i), InSync: p.synced()})
			}
		}
		st.Regions = append(st.Regions, region)
		st.Logs = append(st.Logs, log)
	}
	return st, err
}

func (c *cluster) Ready(_ context.Context, url string) error {
	if _, p := c.find(url); !p.serves() {
		return api.ErrNotReady
	}
	return nil
}

func (c *cluster) Drain(_ context.Context, region geo.Region) error {
	for _, other := range c.sets {
		if other.name != string(region) && !other.works() {
			c.t.Errorf("%s is drained while %s does not work", region, other.name)
		}
	}
	set, _ := c.find(string(region))
	set.drained = true
	c.events = append(c.events, "drain:"+set.name)
	return nil
}
