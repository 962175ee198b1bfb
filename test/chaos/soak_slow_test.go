//go:build slow && load

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

const (
	// soakJobInterval paces the jobs. A slower machine takes longer for the same jobs, so the phases stay comparable.
	soakJobInterval        = 150 * time.Millisecond
	clusterSoakJobInterval = 750 * time.Millisecond
	// soakPhases divides the run. The first phase warms up, and the last one is compared with the second.
	soakPhases = 4
	// soakGrowth is the factor by which a measurement may grow. Linear growth yields 2 or more.
	soakGrowth = 1.4
	// soakWorkers limits the concurrent jobs.
	soakWorkers = 6
	// soakTimeout limits one job.
	soakTimeout = 2 * time.Minute
)

// soakGauge is a measurement of one node that must not keep growing.
type soakGauge struct {
	name string
	// slack is the growth that is tolerated in addition to soakGrowth.
	slack float64
	// reduce combines the samples of a phase.
	reduce func([]float64) float64
	read   func(*soak, *site) (float64, error)
}

var soakGauges = []soakGauge{
	// The heap's target is twice the live heap. Its minimum excludes the broker's temporary caches.
	{"heap target", 16 << 20, slices.Min[[]float64], metricOf("go_memstats_next_gc_bytes")},
	{"goroutines", 20, slices.Min[[]float64], metricOf("go_goroutines")},
	{"open files", 10, slices.Min[[]float64], metricOf("process_open_fds")},
	{"metric series", 20, slices.Min[[]float64], (*soak).series},
	{"bytes of group files", 48 << 10, slices.Max[[]float64], (*soak).groupFileBytes},
	{"control records", 100, slices.Min[[]float64], (*soak).controlRecords},
	{"files", 20, slices.Min[[]float64], (*soak).files},
	// The broker frees space one segment at a time.
	{"bytes of all files", 24 << 20, slices.Min[[]float64], (*soak).fileBytes},
	{"bytes written per job", 4 << 10, increase, (*soak).bytesWritten},
}

// increase returns the average difference between consecutive samples.
func increase(samples []float64) float64 {
	return (samples[len(samples)-1] - samples[0]) / float64(len(samples)-1)
}

// soak runs jobs that leave nothing behind.
type soak struct {
	t           *testing.T
	jobInterval time.Duration
	sites       []*site
	clients     map[*site]jetstream.JetStream
	// operations counts the operators' commands. Each leaves an event for 30 days.
	operations atomic.Int64
}

// Jobs create and delete connections, consumers, groups and delayed messages in two regions, beside a consumer that
// stays. GEOMQ_SOAK sets the duration.
func TestSlowSoakLeavesNothingBehind(t *testing.T) { runSoak(t, 1, soakJobInterval) }

func TestSlowSoakOfCluster(t *testing.T) { runSoak(t, 3, clusterSoakJobInterval) }

func runSoak(t *testing.T, brokers int, jobInterval time.Duration) {
	duration := 3 * time.Minute
	if text := os.Getenv("GEOMQ_SOAK"); text != "" {
		var err error
		if duration, err = time.ParseDuration(text); err != nil || duration < 3*time.Minute {
			t.Fatalf("GEOMQ_SOAK is %q, want a duration of at least 3m", text)
		}
	}
	t.Setenv("GOGC", "100")
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, Configure: func(c *configs.Config) {
		c.Logs[0].Later = time.Second
		c.Logs[0].Retention.MaxAge = 20 * time.Second
		c.Logs[0].DedupeWindow = 10 * time.Second
	}})
	s := &soak{t: t, jobInterval: jobInterval, sites: r.sites, clients: map[*site]jetstream.JetStream{}}
	for _, site := range s.sites {
		s.clients[site] = connect(t, site.Region)
	}
	consumed := s.consumeSteadily()

	jobs := int(duration / jobInterval / soakPhases)
	var phases []map[string]float64
	for phase := range soakPhases {
		before := consumed.Load()
		phases = append(phases, s.runPhase(phase*jobs, jobs))
		if consumed.Load() == before {
			t.Fatalf("the steady consumer received nothing in phase %d", phase+1)
		}
	}
	for _, site := range s.sites {
		for _, gauge := range soakGauges {
			key := site.Name + ": " + gauge.name
			var values []float64
			for _, phase := range phases {
				values = append(values, phase[key])
			}
			if limit := soakGrowth*values[1] + gauge.slack; values[soakPhases-1] > limit {
				t.Errorf("%s keeps growing: %.0f, limit %.0f", key, values, limit)
			} else {
				t.Logf("%s: %.0f", key, values)
			}
		}
	}
}

// consumeSteadily starts a durable consumer whose position changes all the time, and returns its count of messages.
func (s *soak) consumeSteadily() *atomic.Int64 {
	var consumer jetstream.Consumer
	testkit.Await(s.t, soakTimeout, func(ctx context.Context) (err error) {
		consumer, err = s.clients[s.sites[0]].CreateOrUpdateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: "steady"})
		return err
	})
	var count atomic.Int64
	running, err := consumer.Consume(func(m jetstream.Msg) {
		if m.Ack() == nil {
			count.Add(1)
		}
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(running.Stop)
	return &count
}

// runPhase runs n jobs, and returns the result of each gauge by node and name.
func (s *soak) runPhase(first, n int) map[string]float64 {
	const jobsPerSample = 10
	samples := map[string][]float64{}
	slots := make(chan struct{}, soakWorkers)
	var running sync.WaitGroup
	defer running.Wait()
	pace := time.NewTicker(s.jobInterval)
	defer pace.Stop()
	for i := range n {
		if s.t.Failed() {
			s.t.FailNow()
		}
		<-pace.C
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if err := s.job(first + i); err != nil {
				s.t.Errorf("job %d: %v", first+i, err)
			}
		})
		if i%jobsPerSample == 0 {
			s.sample(samples)
		}
	}
	results := map[string]float64{}
	for _, site := range s.sites {
		for _, gauge := range soakGauges {
			key := site.Name + ": " + gauge.name
			results[key] = gauge.reduce(samples[key])
		}
		results[site.Name+": bytes written per job"] /= jobsPerSample
	}
	return results
}

func (s *soak) sample(samples map[string][]float64) {
	for _, site := range s.sites {
		for _, gauge := range soakGauges {
			key := site.Name + ": " + gauge.name
			testkit.Await(s.t, soakTimeout, func(context.Context) error {
				value, err := gauge.read(s, site)
				if err == nil {
					samples[key] = append(samples[key], value)
				}
				return err
			})
		}
	}
}

// job connects, sends a delayed message, and creates and deletes an ephemeral consumer and a group. Most groups are
// durable consumers, and some are an operator's.
func (s *soak) job(number int) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), soakTimeout)
	defer cancel()
	site := s.sites[number%len(s.sites)]
	nc, err := nats.Connect(site.NATS, nats.Name(fmt.Sprint("job-", number)), nats.Timeout(soakTimeout))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	delayed := &nats.Msg{Subject: "later.orders.created.1", Header: nats.Header{"Deliver-After": {"100ms"}}}
	if _, err := js.PublishMsg(ctx, delayed); err != nil {
		return fmt.Errorf("publish a delayed message: %w", err)
	}
	if err := useConsumer(ctx, js, ""); err != nil {
		return err
	}
	name := fmt.Sprint("JOB", number)
	if number%5 == 0 {
		return s.useGroup(ctx, site, name)
	}
	return useConsumer(ctx, js, name)
}

// useConsumer creates a consumer, fetches from it and deletes it. Without a name it is ephemeral.
func useConsumer(ctx context.Context, js jetstream.JetStream, durable string) error {
	consumer, err := js.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: durable})
	if err != nil {
		return fmt.Errorf("create the consumer %q: %w", durable, err)
	}
	batch, err := consumer.FetchNoWait(1)
	if err != nil {
		return err
	}
	for m := range batch.Messages() {
		err = errors.Join(err, m.Ack())
	}
	return errors.Join(err, js.DeleteConsumer(ctx, "ORDERS", consumer.CachedInfo().Name))
}

func (s *soak) useGroup(ctx context.Context, site *site, name string) error {
	operator, err := apiclient.NewClient(site.Admin)
	if err != nil {
		return err
	}
	defer operator.Close()
	for _, op := range []api.Operation{
		api.CreateGroupRequest{Name: name, Topic: Topic, Scope: group.Everywhere, AckWait: time.Minute, MaxAckPending: 10},
		api.DeleteGroupRequest{Name: name},
	} {
		if _, err := operator.Do(ctx, op, nil); err != nil {
			return fmt.Errorf("%s %s: %w", op.Verb(), name, err)
		}
		s.operations.Add(1)
	}
	return nil
}

// numberAfter parses the number that follows a prefix at the start of a line.
func numberAfter(text, prefix string) (value float64, err error) {
	_, rest, found := strings.Cut(text, "\n"+prefix+" ")
	if !found {
		return 0, fmt.Errorf("no line starts with %s", prefix)
	}
	_, err = fmt.Sscan(rest, &value)
	return value, err
}

func metricOf(name string) func(*soak, *site) (float64, error) {
	return func(_ *soak, site *site) (float64, error) {
		text, err := scrapeMetrics(site)
		if err != nil {
			return 0, err
		}
		return numberAfter(text, name)
	}
}

func (*soak) series(site *site) (float64, error) {
	text, err := scrapeMetrics(site)
	return float64(strings.Count(text, "\ngeomq_")), err
}

// bytesWritten includes sockets.
func (*soak) bytesWritten(site *site) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", site.process.Cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	return numberAfter(string(text), "wchar:")
}

// controlRecords counts the entries of the node's control logs, except the events of operations.
func (s *soak) controlRecords(site *site) (float64, error) {
	count := -float64(s.operations.Load())
	for _, origin := range []geo.Region{"us-east", "eu-west"} {
		stream, err := s.clients[site].Stream(s.t.Context(), geo.ControlLog(origin).Stream())
		if err != nil {
			return 0, err
		}
		count += float64(stream.CachedInfo().State.Msgs)
	}
	return count, nil
}

func (*soak) files(site *site) (float64, error) {
	count, _, err := measureFiles(site.data, "")
	return count, err
}

func (*soak) fileBytes(site *site) (float64, error) {
	_, size, err := measureFiles(site.data, "")
	return size, err
}

func (*soak) groupFileBytes(site *site) (float64, error) {
	_, size, err := measureFiles(site.data, "groups.")
	return size, err
}

// measureFiles returns the number and total size of the files below dir whose names have a prefix.
func measureFiles(dir, prefix string) (count, size float64, err error) {
	err = filepath.WalkDir(dir, func(_ string, file fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // removed meanwhile
			return nil
		}
		if err != nil || file.IsDir() || !strings.HasPrefix(file.Name(), prefix) {
			return err
		}
		if info, err := file.Info(); err == nil && file.Name() != "ballast" { // it takes minutes to reach its fixed size
			count++
			size += float64(info.Size())
		}
		return nil
	})
	return count, size, err
}
