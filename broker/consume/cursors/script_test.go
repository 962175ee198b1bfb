package cursors

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/script"
)

// TestScripts runs the scripts in testdata/scripts. testdata/scripts/README.md lists their commands.
func TestScripts(t *testing.T) {
	script.PlayWithFakeClock(t, "scripts", func(t *testing.T) script.Handler { return newRunner(t).handle })
}

// runner executes a script. It acts as the clients, the relays and the groups' workers.
type runner struct {
	t       *testing.T
	world   *world
	brokers map[string]*fakeBroker
	inboxes map[string]func() // each ends the subscription of a client
	feeds   map[string]*Feed
	fetches uint64

	mu      sync.Mutex // guards the fields below
	began   time.Time  // when the current line began
	events  []event
	replies map[string]string // the last reply subject of each "consumer offset", and of each inbox's flow control
	pins    []string          // in the order of their appearance
}

// event is a line of output. Only the events of one source have a defined order within an instant.
type event struct {
	after        time.Duration
	source, text string
}

func newRunner(t *testing.T) *runner {
	r := &runner{t: t, brokers: map[string]*fakeBroker{}}
	t.Cleanup(r.stopAll)
	return r
}

func (r *runner) stopAll() {
	for _, b := range r.brokers {
		b.service.Close()
	}
	clear(r.brokers)
}

// reset replaces the world. The phase of the ticks is random, so the script's whole seconds are aligned with it.
func (r *runner) reset(brokers int) {
	r.stopAll()
	time.Sleep(sys.UntilTick(tickInterval) + time.Microsecond)
	r.world = newWorld(brokers, r.print)
	r.inboxes = map[string]func(){}
	r.feeds = map[string]*Feed{}
	r.fetches = 0
	r.mu.Lock()
	r.events = nil
	r.replies = map[string]string{}
	r.mu.Unlock()
	for _, name := range []string{"a", "b", "c"}[:brokers] {
		r.boot(name)
	}
}

func (r *runner) boot(name string) {
	b := &fakeBroker{world: r.world, name: name, closed: make(chan struct{}), appended: make(chan struct{})}
	b.service = NewService(r.t.Context(), Config{
		Name: name, Region: "us-east", Brokers: r.world.brokers,
		Stores: b, Reasons: b, Host: fakeHost{b}, Clients: b, Groups: b, Log: slog.New(slog.NewTextHandler(r, nil)),
	})
	r.brokers[name] = b
	must.Get(b.service.ServeFeeds())(r.t)
	b.service.Start()
}

// Write receives the log of the brokers.
func (r *runner) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ") // without the time
	r.print("log", "%s", text)
	return len(line), nil
}

func (r *runner) print(source, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, event{time.Since(r.began).Round(time.Millisecond), source, fmt.Sprintf(format, args...)})
}

// settle waits until the brokers are idle. The clock advances, because a consumer checks for subscribers once per instant.
func settle() {
	synctest.Wait()
	time.Sleep(time.Nanosecond)
	synctest.Wait()
}

func (r *runner) handle(l script.Line) (output []string) {
	r.mu.Lock()
	r.began = time.Now()
	r.mu.Unlock()
	for _, b := range r.brokers {
		b.turns.Store(0)
	}
	if !r.changeBrokers(l) && !r.changeWorld(l) && !r.actAsClient(l) {
		r.operate(l)
	}
	settle()

	r.mu.Lock()
	defer r.mu.Unlock()
	slices.SortStableFunc(r.events, func(a, b event) int { return cmp.Or(cmp.Compare(a.after, b.after), cmp.Compare(a.source, b.source)) })
	for _, e := range r.events {
		text := e.source + ": " + e.text
		if e.after > 0 {
			text = fmt.Sprintf("+%v %s", e.after, text)
		}
		output = append(output, text)
	}
	r.events = nil
	return output
}

func (r *runner) changeBrokers(l script.Line) bool {
	switch l.At(0) {
	case "start":
		r.reset(int(l.Number("brokers", 1)))
	case "sleep":
		time.Sleep(script.Duration(l.At(1)))
	case "crash":
		close(r.brokers[l.At(1)].closed)
		r.brokers[l.At(1)].service.Close()
	case "stop":
		r.brokers[l.At(1)].service.Close()
	case "boot":
		r.boot(l.At(1))
	case "elect":
		r.world.update(func() {
			r.world.leader = l.At(1)
			r.world.stale = l.Text("stale", "")
		})
		if b := r.brokers[l.At(1)]; b != nil {
			b.service.Elected(testPart)
		}
	default:
		return false
	}
	return true
}

func (r *runner) changeWorld(l script.Line) (known bool) {
	w := r.world
	w.update(func() {
		known = true
		offsets := func() geo.Ranges { return geo.Ranges{script.Range(l.At(1))} }
		switch l.At(0) {
		case "append":
			r.append(l.Words[1:], l.Number("times", 1), make([]byte, l.Number("size", 0)))
		case "trim":
			w.first = script.Range(l.At(1)).Last + 1
		case "truncate":
			w.entries = w.entries[:script.Range(l.At(1)).First-1]
		case "delete":
			w.absent = geo.Union(w.absent, offsets())
			w.explained = geo.Union(w.explained, offsets())
		case "lose":
			w.absent = geo.Union(w.absent, offsets())
		case "corrupt":
			w.corrupt = geo.Union(w.corrupt, offsets())
		case "repair":
			w.absent = geo.Minus(w.absent, offsets())
			w.corrupt = geo.Minus(w.corrupt, offsets())
		case "record-loss":
			w.explained = geo.Union(w.explained, offsets())
		case "writes":
			w.writes = l.At(1)
		case "confirm":
			w.confirmed = script.Range(l.At(1)).Last
		case "held":
			w.held = l.At(1) == "on"
		case "revoked":
			w.revoked = l.At(1) == "on"
		default:
			known = false
		}
	})
	return known
}

// append requires the lock of the world.
func (r *runner) append(subjects []string, times uint64, body []byte) {
	w := r.world
	for _, subject := range slices.Repeat(subjects, int(times)) {
		w.entries = append(w.entries, entry.Entry{Offset: w.extent().Last + 1, Subject: []byte(subject), Body: body, Kept: time.Now().UnixNano()})
	}
	for _, b := range r.brokers {
		close(b.appended)
		b.appended = make(chan struct{})
	}
}

func (r *runner) actAsClient(l script.Line) bool {
	switch l.At(0) {
	case "subscribe":
		r.subscribe(l.At(1))
	case "unsubscribe":
		r.inboxes[l.At(1)]()
		delete(r.inboxes, l.At(1))
	case "pull":
		r.subscribe(l.At(2))
		r.world.publish(jsapi.Prefix+jsapi.NextEndpoint+testPart.Stream()+"."+l.At(1), "", l.At(2), nil, r.options(l))
	case "ack":
		inbox := l.Text("reply", "")
		r.subscribe(inbox)
		for _, offset := range geo.OffsetsOf(geo.Ranges{script.Range(l.At(2))}) {
			subject := r.replyTo(fmt.Sprint(l.At(1), " ", offset))
			only := r.brokers[l.Text("only", "")]
			for _, s := range r.world.matching(subject) {
				if only == nil || s.broker == only {
					s.handler([]byte(subject), []byte(inbox), nil, []byte(l.From(3)))
				}
			}
			settle()
		}
	case "flow":
		r.world.publish(r.replyTo(l.At(1)), "", "", nil, nil)
	case "fetch":
		r.fetch(l)
	case "cancel":
		r.feeds[l.At(1)].Cancel()
	default:
		return false
	}
	return true
}

func (r *runner) replyTo(key string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replies[key] == "" {
		r.t.Fatalf("there is nothing to reply to for %q", key)
	}
	return r.replies[key]
}

// options returns the named values of a line as a JSON object.
func (r *runner) options(l script.Line) []byte {
	object := map[string]any{}
	for name, text := range l.Named() {
		object[name] = r.value(text)
	}
	return must.Get(json.Marshal(object))(r.t)
}

func (r *runner) value(text string) any {
	if items, isList := strings.CutPrefix(text, "["); isList {
		var list []any
		for item := range strings.SplitSeq(strings.TrimSuffix(items, "]"), ",") {
			list = append(list, r.value(item))
		}
		return list
	}
	if offset, isTime := strings.CutPrefix(text, "now"); isTime {
		return time.Now().Add(script.Duration(offset))
	}
	if number, isPin := strings.CutPrefix(text, "pin-"); isPin {
		return r.pins[script.Number(number)-1]
	}
	if json.Valid([]byte(text)) {
		return json.RawMessage(text)
	}
	if duration, err := time.ParseDuration(text); err == nil {
		return duration
	}
	return text
}

func (r *runner) subscribe(inbox string) {
	if inbox == "" || r.inboxes[inbox] != nil {
		return
	}
	r.inboxes[inbox] = r.world.subscribe(&subscription{subject: geo.Topic(inbox), handler: func(subject, reply, header, _ []byte) {
		if strings.HasPrefix(inbox, "$JS.") {
			r.print("advisory", "%s", strings.TrimPrefix(string(subject), "$JS.EVENT."))
			return
		}
		r.print(inbox, "%s", r.describe(inbox, subject, reply, header))
	}})
}

// describe returns a message as text, and remembers its reply subject.
func (r *runner) describe(inbox string, subject, reply, header []byte) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var words []string
	if d, isDelivery := jsapi.ParseDelivery(reply); isDelivery {
		r.replies[fmt.Sprint(strings.Split(string(reply), ".")[3], " ", d.Stream)] = string(reply)
		words = append(words, fmt.Sprintf("%d %s seq=%d pending=%d", d.Stream, subject, d.Consumer, d.Pending))
		if d.Count > 1 {
			words = append(words, fmt.Sprint("deliveries=", d.Count))
		}
	} else if len(reply) > 0 {
		r.replies[inbox] = string(reply)
	}
	for line := range strings.Lines(strings.TrimPrefix(string(header), "NATS/1.0")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch name {
		case "":
		case server.JSPullRequestNatsPinId:
			if !slices.Contains(r.pins, value) {
				r.pins = append(r.pins, value)
			}
			words = append(words, "pin-"+strconv.Itoa(slices.Index(r.pins, value)+1))
		case server.JSConsumerStalled:
			words = append(words, "stalled")
		default:
			words = append(words, strings.TrimSuffix(strings.TrimPrefix(name, "Nats-")+"="+value, "="))
		}
	}
	return cmp.Or(strings.Join(words, " "), "confirmed")
}

// service returns that of the broker which a line names, or else that of the leader.
func (r *runner) service(l script.Line) *Service {
	return r.brokers[l.Text("at", r.world.leader)].service
}

func (r *runner) fetch(l script.Line) {
	name := l.At(2)
	if r.feeds[name] == nil {
		r.feeds[name] = r.service(l).NewFeed(testPart, l.At(1), func(b *Batch) {
			defer b.Release()
			for m := range b.Messages() {
				r.print(name, "%s", r.describe(name, m.Subject, m.Reply, m.Header))
			}
			r.print(name, "%s", fields(b))
		})
	}
	r.fetches++
	request := Fetch{ID: r.fetches, Messages: int(l.Number("messages", 0)), Bytes: int(l.Number("bytes", 0))}
	if l.Text("from", "") != "" {
		request.From = &Position{Offset: l.Offset("from", 0), Sequence: l.Number("seq", 0)}
	}
	if err := r.feeds[name].Fetch(request); err != nil {
		r.print(name, "%v", err)
	}
}

// fields returns the JSON of a flat struct as name=value pairs.
func fields(value any) string {
	text, _ := json.Marshal(value)
	return strings.NewReplacer(`":true`, "", `":`, "=", `"`, "", ",", " ", "{", "", "}", "").Replace(string(text))
}

// operate starts an operation of a Client. Its result is printed when it returns, which may be during a later line.
func (r *runner) operate(l script.Line) {
	client, options := r.service(l).Client(testPart), r.options(l)
	go func() {
		result, err := call(r.t.Context(), client, l, options)
		if err != nil {
			result = err.Error()
		}
		r.print(l.At(0), "%s", cmp.Or(result, "ok"))
	}()
}

func call(ctx context.Context, client Client, l script.Line, options []byte) (result string, err error) {
	name := l.At(1)
	groupConfig := ConsumerConfig{Name: name, Topic: geo.Topic(l.Text("topic", ">")), AckWait: l.Duration("ack_wait", "30s"), MaxAckPending: 1000}
	switch l.At(0) {
	case "define":
		cfg := server.ConsumerConfig{Name: name, Durable: name, AckPolicy: server.AckExplicit}
		if err := json.Unmarshal(options, &cfg); err != nil {
			return "", err
		}
		if cfg.MemoryStorage {
			cfg.Durable = ""
		}
		if err := Normalize(&cfg, false); err != nil {
			return "", err
		}
		_, _, err = client.Define(ctx, Definition{Config: cfg})
	case "info":
		i, err := client.Info(ctx, name)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("delivered=%d floor=%d open=%d pending=%d waiting=%d", i.Delivered.Stream, i.AckFloor.Stream, i.NumAckPending, i.NumPending, i.NumWaiting), nil
	case "state":
		s, err := client.Consumer(ctx, name)
		return fmt.Sprintf("paused=%t held=%t unreadable=%d unconfirmed=%t", s.Paused, s.Shut, s.Unreadable, s.Unconfirmed), err
	case "create":
		_, err = client.Create(ctx, groupConfig)
	case "convert":
		err = client.Convert(ctx, groupConfig, Marks{Life: 1})
	case "position":
		_, err = client.Position(ctx, name, Target{Done: l.Ranges("done"), End: l.Offset("end", 0)})
	case "limit":
		err = client.Limit(ctx, name, l.Offset("through", 0))
	case "pause":
		err = client.Pause(ctx, name)
	case "resume":
		err = client.Resume(ctx, name)
	case "remove":
		err = client.Remove(ctx, name)
	case "unpin":
		err = client.Unpin(ctx, name, l.At(2))
	default:
		panic("unknown command " + l.At(0))
	}
	return "", err
}

func TestRestoringManyHolesLoadsFewMessages(t *testing.T) {
	const trimmed, deleted, acked, last = 100, 40_000, 50_000, 50_007
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		r.run("start")
		r.run("append orders.created times=%d", last)
		r.run("trim 1..%d", trimmed)
		r.run("delete %d", deleted)
		r.run("create g")
		r.run("position g done=%d end=%d", acked, last)
		got := r.run("info g")
		want := fmt.Sprintf("info: delivered=%d floor=%d open=%d pending=%d waiting=0", acked, trimmed, acked-trimmed-2, last-acked)
		if !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
		if r.world.loads > 11_000 {
			t.Errorf("%d messages were loaded", r.world.loads)
		}
	})
}
