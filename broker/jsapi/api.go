package jsapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/datafolder"
	"geomq/geo/refusals"
)

// Timeout bounds one request where the caller's context doesn't.
const Timeout = 5 * time.Second

// askedAtOnce is how many requests a lone broker is given at once. It answers one by one, so more
// would only wait in its queue, until who asked has given up.
const askedAtOnce = 32

// leaderPause parts two questions for a stream that nobody leads yet.
const leaderPause = 50 * time.Millisecond

// Codes of JetStream's API errors that mean something to us.
const (
	CodeNoPeers          = 10005 // too few brokers are there for so many copies
	CodeConsumerNotFound = 10014
	CodeNoMessage        = 10037
	codeCreateFailed     = 10049
	CodeStreamNotFound   = 10059
	codeNameInUse        = 10058
	CodeSubjectOverlap   = 10065
	CodeWrongLast        = 10071
	codeOffline          = 10118
	CodePerSubjectFull   = 10077 // also for anything else that a journal can't store
)

// Config describes a Client.
type Config struct {
	Conn *nats.Conn // in account APP
	// System is in the system account, for what changes streams.
	System *nats.Conn
	// Cluster is where what is created is placed.
	Cluster string
	// Alone says that the server is no part of a cluster.
	Alone  bool
	Server func() *server.Server // the one that runs now
	Data   string                // its folder
	Log    *slog.Logger
}

// Client speaks JetStream's API with nats-server's own types, so that nothing a
// stream may hold is lost on the way.
type Client struct {
	Config
	// slots holds the requests to a lone broker that are under way; nil in a cluster, where some
	// wait for a leader.
	slots   chan struct{}
	copying Locks  // one copy of a stream's configuration is written at a time
	account string // a team's; empty: that of the logs
}

// In asks about the streams of another account.
func (a *Client) In(account string) *Client {
	return &Client{Config: a.Config, slots: a.slots, account: account}
}

// New makes a Client.
func New(cfg Config) *Client {
	a := &Client{Config: cfg}
	if cfg.Alone {
		a.slots = make(chan struct{}, askedAtOnce)
	}
	return a
}

// Call sends request as JSON and reads the answer into response, which may be
// nil. An error that JetStream reports comes back as *server.ApiError.
func (a *Client) Call(ctx context.Context, endpoint string, request, response any) error {
	var body []byte
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	if a.slots != nil {
		select {
		case a.slots <- struct{}{}:
			defer func() { <-a.slots }()
		case <-ctx.Done():
			return fmt.Errorf("ask JetStream (%s): %w", endpoint, ctx.Err())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	answer, err := a.ask(ctx, endpoint, body)
	if err != nil {
		return fmt.Errorf("ask JetStream (%s): %w", endpoint, err)
	}
	if response != nil && !bytes.Contains(answer.Data, []byte(`"error"`)) { // most are read once so
		return json.Unmarshal(answer.Data, response)
	}
	var outcome server.ApiResponse
	if err := json.Unmarshal(answer.Data, &outcome); err != nil {
		return fmt.Errorf("ask JetStream (%s): %w", endpoint, err)
	}
	if outcome.Error != nil {
		return outcome.Error
	}
	if response == nil {
		return nil
	}
	return json.Unmarshal(answer.Data, response)
}

func (a *Client) ask(ctx context.Context, endpoint string, body []byte) (*nats.Msg, error) {
	if !IsJudged(endpoint) && a.account == "" {
		return a.Conn.RequestWithContext(ctx, EndpointSubject(endpoint), body)
	}
	return a.System.RequestMsgWithContext(ctx, a.past(endpoint, body))
}

// past is a request in the system account that goes past what is judged there.
func (a *Client) past(endpoint string, body []byte) *nats.Msg {
	request := nats.NewMsg(EndpointSubject(endpoint))
	request.Data = body
	account := cmp.Or(a.account, datafolder.AppAccount)
	request.Header.Set(server.ClientInfoHdr, `{"acc":"`+account+`","cluster":"`+a.Cluster+`"}`) // for which account it is
	return request
}

// Ready returns nil once JetStream serves the account.
func (a *Client) Ready(ctx context.Context) error { return a.Read(ctx, "INFO", nil, nil) }

// Read is call for questions. It asks again soon: nobody answers for a stream
// that is electing its leader, and a question that was asked then stays
// unanswered. A lone broker leads all.
func (a *Client) Read(ctx context.Context, endpoint string, request, response any) error {
	if a.slots != nil {
		return a.Call(ctx, endpoint, request, response)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	for patience := Timeout / 20; ; patience *= 2 {
		attempt, done := context.WithTimeout(ctx, patience)
		err := a.Call(attempt, endpoint, request, response)
		done()
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// StreamInfo is what the stream's leader says. While a cluster that has just started
// elects one, a member answers in its place, and may not have read its own log to
// the end; who leads has, and says since when. Such answers are asked for again, and
// errNoLeader is returned where nobody leads for Timeout.
func (a *Client) StreamInfo(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if a.slots != nil {
		return a.infoNow(ctx, stream)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	for {
		info, err := a.infoNow(ctx, stream)
		if err != nil || Led(info) {
			return info, err
		}
		select {
		case <-time.After(leaderPause):
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %s", errNoLeader, stream)
		}
	}
}

func (a *Client) infoNow(ctx context.Context, stream string) (*server.StreamInfo, error) {
	var response server.JSApiStreamInfoResponse
	err := a.Read(ctx, "STREAM.INFO."+stream, nil, &response)
	return response.StreamInfo, err
}

// Led tells whether info is a leader's word.
func Led(info *server.StreamInfo) bool {
	return info.Config.Replicas <= 1 || info.Cluster == nil || info.Cluster.LeaderSince != nil
}

func (a *Client) CreateStream(ctx context.Context, cfg server.StreamConfig) error {
	// Behind the removal of its last stream the server takes the folder of all streams
	// away, while the next one may be on its way into it.
	for tries := 1; ; tries++ {
		err := a.Call(ctx, "STREAM.CREATE."+cfg.Name, cfg, nil)
		if tries == 4 || !HasCode(err, codeCreateFailed) {
			return err
		}
	}
}

func (a *Client) UpdateStream(ctx context.Context, cfg server.StreamConfig) error {
	return a.Call(ctx, "STREAM.UPDATE."+cfg.Name, cfg, nil)
}

// Streams calls each with every stream of the account. A cluster takes its time for that, see
// Broker.askLeaders.
func (a *Client) Streams(ctx context.Context, each func(*server.StreamInfo)) error {
	return a.pages(ctx, func(page *server.JSApiStreamListResponse) {
		for _, info := range page.Streams {
			each(info)
		}
	})
}

// Missing are the streams for which nobody answers, by name: as the cluster knows them
// where all their brokers are away, nil for each other one.
func (a *Client) Missing(ctx context.Context) (map[string]*server.StreamInfo, error) {
	missing := map[string]*server.StreamInfo{}
	err := a.pages(ctx, func(page *server.JSApiStreamListResponse) {
		for _, name := range page.Missing {
			missing[name] = nil
		}
		for _, info := range page.Streams {
			if _, is := missing[info.Config.Name]; is {
				missing[info.Config.Name] = info
			}
		}
	})
	return missing, err
}

func (a *Client) pages(ctx context.Context, each func(*server.JSApiStreamListResponse)) error {
	// A list may take a cluster seconds, too long to ask for it again soon. So who keeps it
	// has to answer something short first.
	if err := a.Ready(ctx); err != nil {
		return err
	}
	for offset := 0; ; {
		var page server.JSApiStreamListResponse
		request := map[string]int{"offset": offset}
		if err := a.Call(ctx, "STREAM.LIST", request, &page); err != nil {
			return err
		}
		each(&page)
		offset += len(page.Streams)
		if len(page.Streams) == 0 || IsLast(page.ApiPaged) {
			return nil
		}
	}
}

// IsLast tells whether a page ends its list. Counting doesn't tell: what nobody answers for is part of the total, and
// of no page. Who asks for the rest waits 4 s again, and gets some twice.
func IsLast(page server.ApiPaged) bool { return page.Offset+page.Limit >= page.Total }

// Names are those of every stream of the account.
func (a *Client) Names(ctx context.Context) (names []string, err error) {
	for {
		var page server.JSApiStreamNamesResponse
		if err := a.Read(ctx, "STREAM.NAMES", map[string]int{"offset": len(names)}, &page); err != nil {
			return nil, err
		}
		names = append(names, page.Streams...)
		if len(page.Streams) == 0 || len(names) >= page.Total {
			return names, nil
		}
	}
}

// HasCode tells whether JetStream answered with that error.
func HasCode(err error, code uint16) bool {
	var apiErr *server.ApiError
	return errors.As(err, &apiErr) && apiErr.ErrCode == code
}

// ErrNotYet says that a cluster has agreed to what its server doesn't show yet.
var ErrNotYet = errors.New("the cluster has not caught up yet")

// errNoLeader says that a majority of the stream's brokers is missing, or has not
// agreed on a leader yet.
var errNoLeader = errors.New("no broker leads the stream")

// Temporary tells whether the same request may succeed a moment later: while a
// cluster elects a leader or a server joins, and where a stream is too busy, requests fail so.
func Temporary(err error) bool {
	var apiErr *server.ApiError
	if errors.As(err, &apiErr) && refusals.Of(apiErr.Code, apiErr.ErrCode, apiErr.Description) == refusals.Passing {
		return true
	}
	return errors.Is(err, ErrNotYet) || errors.Is(err, errNoLeader) || unsent(err) ||
		errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, nats.ErrTimeout)
}

// waitShown is how often Await says that it waits.
const waitShown = 10 * time.Second

// Await is Retry for what a start needs of the cluster: that takes as long as its slowest machine, so ctx
// alone bounds it, and the log says what is waited for. A broker that is alone, or whose storage is shut,
// gives up after StartTimeout.
func (a *Client) Await(ctx context.Context, what string, attempt func() error) error {
	for began := time.Now(); ; {
		short, cancel := context.WithTimeout(ctx, waitShown)
		err := Retry(short, attempt)
		cancel()
		waited := time.Since(began)
		if err == nil || !Temporary(err) || ctx.Err() != nil || waited >= StartTimeout && (a.Alone || !a.Server().JetStreamEnabled()) {
			return err
		}
		a.Log.Warn("this broker waits for "+what+": do the region's other brokers run, and reach each other?", "for", waited.Round(time.Second), "error", err)
	}
}

// Retry repeats what failed temporarily, until ctx ends.
func Retry(ctx context.Context, attempt func() error) error {
	pause := time.NewTimer(0)
	defer pause.Stop()
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, 250*time.Millisecond) {
		err := attempt()
		if err == nil || !Temporary(err) {
			return err
		}
		pause.Reset(wait)
		select {
		case <-ctx.Done():
			return err
		case <-pause.C:
		}
	}
}
