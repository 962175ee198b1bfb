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

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo/jserr"
	"geomq/internal/sys"
)

// Timeout limits one request.
const Timeout = 5 * time.Second

// maxConcurrent limits concurrent requests to a standalone broker. It handles them one at a time, so more would only
// time out in its queue.
const maxConcurrent = 32

// maxChanges limits the streams that a clustered broker creates concurrently, and those that it updates.
const maxChanges = 8

// firstReadTimeout limits the first attempt of a Read in a cluster.
const firstReadTimeout = Timeout / 20

// JetStream API error codes that geomq handles.
const (
	CodeConsumerNotFound = 10014
	CodeNoMessage        = 10037
	codeCreateFailed     = 10049
	CodeStreamNotFound   = 10059
	codeNameInUse        = 10058
	CodeSubjectOverlap   = 10065
	CodeWrongLast        = 10071
)

// Config describes a Client.
type Config struct {
	Conn *nats.Conn // in account APP
	// System is a connection in the system account, for requests that change streams.
	System *nats.Conn
	// Cluster is the cluster in which new streams are placed.
	Cluster string
	// Standalone is set for a standalone server.
	Standalone bool
	Brokers    int                   // the configured size of the cluster
	Server     func() *server.Server // returns the running server
	Data       string                // its data directory
	Syncer     *datadir.Syncer       // syncs its files
	Log        *slog.Logger
	// Parts, if not nil, describes the logs.
	Parts Parts
}

// Client calls the JetStream API with nats-server's own types, so that no stream setting is lost.
type Client struct {
	Config
	// slots limits the requests in flight to a standalone broker. It is nil in a cluster, where requests may wait for a
	// leader.
	slots chan struct{}
	// In a cluster, these limit the requests of each kind. The meta group applies creations and updates one at a time.
	reads, creations, updates limiter

	account string // a team's account, or empty for the logs' account
}

// In returns a Client for another account.
func (c *Client) In(account string) *Client {
	return &Client{Config: c.Config, slots: c.slots, account: account}
}

// New returns a Client.
func New(cfg Config) *Client {
	a := &Client{Config: cfg}
	if cfg.Standalone {
		a.slots = make(chan struct{}, maxConcurrent)
		return a
	}
	a.reads = newLimiter(maxConcurrent, firstReadTimeout)
	a.creations = newLimiter(maxChanges, time.Second)
	a.updates = newLimiter(maxChanges, time.Second)
	return a
}

// Call sends request as JSON and decodes the reply into response, which may be nil. JetStream errors are returned as
// *server.ApiError.
func (c *Client) Call(ctx context.Context, endpoint string, request, response any) error {
	var body []byte
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	if c.slots != nil {
		select {
		case c.slots <- struct{}{}:
			defer func() { <-c.slots }()
		case <-ctx.Done():
			return fmt.Errorf("JetStream request %s: %w", endpoint, ctx.Err())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	answer, err := c.send(ctx, endpoint, body)
	if err != nil {
		return fmt.Errorf("JetStream request %s: %w", endpoint, err)
	}
	if response != nil && !bytes.Contains(answer.Data, []byte(`"error"`)) { // avoids decoding most responses twice
		return json.Unmarshal(answer.Data, response)
	}
	var outcome server.ApiResponse
	if err := json.Unmarshal(answer.Data, &outcome); err != nil {
		return fmt.Errorf("JetStream request %s: %w", endpoint, err)
	}
	if outcome.Error != nil {
		return outcome.Error
	}
	if response == nil {
		return nil
	}
	return json.Unmarshal(answer.Data, response)
}

func (c *Client) send(ctx context.Context, endpoint string, body []byte) (*nats.Msg, error) {
	if !IsIntercepted(endpoint) && !isConsumerEndpoint(endpoint) && c.account == "" {
		return c.Conn.RequestWithContext(ctx, EndpointSubject(endpoint), body)
	}
	return c.System.RequestMsgWithContext(ctx, c.systemRequest(endpoint, body))
}

// systemRequest builds a request in the system account that bypasses geomq's interception.
func (c *Client) systemRequest(endpoint string, body []byte) *nats.Msg {
	request := nats.NewMsg(EndpointSubject(endpoint))
	request.Data = body
	account := cmp.Or(c.account, datadir.AppAccount)
	request.Header.Set(server.ClientInfoHdr, `{"acc":"`+account+`","cluster":"`+c.Cluster+`"}`) // the account to act on
	return request
}

// Respond answers a request that has arrived in the system account. Like those of JetStream, the response may exceed max_payload,
// as it does with a large message in base64. If it cannot be sent, the caller times out.
func (c *Client) Respond(request *nats.Msg, response []byte) {
	if err := request.Respond(response); errors.Is(err, nats.ErrMaxPayload) {
		_ = private.SendAsServer(c.Server(), nil, request.Reply, response)
	}
}

// Ready returns nil once JetStream serves the account.
func (c *Client) Ready(ctx context.Context) error { return c.Read(ctx, "INFO", nil, nil) }

// Read is Call for read-only requests. In a cluster it retries with short timeouts, because a request sent during a
// stream's election is never answered.
func (c *Client) Read(ctx context.Context, endpoint string, request, response any) error {
	if c.slots != nil {
		return c.Call(ctx, endpoint, request, response)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	release, err := c.reads.acquire(ctx, endpoint)
	if err != nil {
		return err
	}
	defer release()
	for timeout := firstReadTimeout; ; timeout *= 2 {
		attempt, done := context.WithTimeout(ctx, timeout)
		err := c.Call(attempt, endpoint, request, response)
		done()
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// StreamInfo returns a stream's info from its leader. While a newly started cluster elects one, a follower responds,
// possibly before it has replayed its log. Such responses lack LeaderSince and are retried. The error is errNoLeader if
// there is no leader within Timeout.
func (c *Client) StreamInfo(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if id, isPart := c.partOf(stream); isPart {
		return c.Parts.Info(ctx, id)
	}
	if c.slots != nil {
		return c.infoNow(ctx, stream)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	backoff := sys.Backoff{Min: 50 * time.Millisecond, Max: 400 * time.Millisecond}
	for {
		info, err := c.infoNow(ctx, stream)
		if err != nil || Led(info) {
			return info, err
		}
		if !sys.Sleep(ctx, backoff.Next()) {
			return nil, fmt.Errorf("%w: %s", errNoLeader, stream)
		}
	}
}

func (c *Client) infoNow(ctx context.Context, stream string) (*server.StreamInfo, error) {
	var response server.JSApiStreamInfoResponse
	err := c.Read(ctx, "STREAM.INFO."+stream, nil, &response)
	return response.StreamInfo, err
}

// Led reports whether info came from the stream's leader.
func Led(info *server.StreamInfo) bool {
	return info.Config.Replicas <= 1 || info.Cluster == nil || info.Cluster.LeaderSince != nil
}

func (c *Client) CreateStream(ctx context.Context, cfg server.StreamConfig) error {
	// After its last stream is removed, the server deletes the streams directory, which races with the creation of the
	// next stream.
	for tries := 1; ; tries++ {
		err := c.Call(ctx, "STREAM.CREATE."+cfg.Name, cfg, nil)
		if tries == 4 || !HasCode(err, codeCreateFailed) {
			return err
		}
	}
}

func (c *Client) UpdateStream(ctx context.Context, cfg server.StreamConfig) error {
	endpoint := "STREAM.UPDATE." + cfg.Name
	release, err := c.updates.acquire(ctx, endpoint)
	if err != nil {
		return err
	}
	defer release()
	return c.Call(ctx, endpoint, cfg, nil)
}

// Streams calls each for every stream of the account. In a cluster this takes seconds if a broker is down.
func (c *Client) Streams(ctx context.Context, each func(*server.StreamInfo)) error {
	return c.pages(ctx, func(page *server.JSApiStreamListResponse) {
		for _, info := range page.Streams {
			each(info)
		}
	})
}

func (c *Client) pages(ctx context.Context, each func(*server.JSApiStreamListResponse)) error {
	// A list can take seconds in a cluster, so it cannot be retried quickly. First check with a short request that the
	// meta leader responds.
	if err := c.Ready(ctx); err != nil {
		return err
	}
	for offset := 0; ; {
		var page server.JSApiStreamListResponse
		request := map[string]int{"offset": offset}
		if err := c.Call(ctx, "STREAM.LIST", request, &page); err != nil {
			return err
		}
		each(&page)
		offset += len(page.Streams)
		if len(page.Streams) == 0 || IsLast(page.ApiPaged) {
			return nil
		}
	}
}

// IsLast reports whether page is the last. Counting items does not work, because unresponsive streams are in the total
// but on no page. Requesting them would wait another 4 s and return duplicates.
func IsLast(page server.ApiPaged) bool { return page.Offset+page.Limit >= page.Total }

// HasCode reports whether err is a JetStream error with the given code.
func HasCode(err error, code uint16) bool {
	var apiErr *server.ApiError
	return errors.As(err, &apiErr) && apiErr.ErrCode == code
}

// IgnoreNoStream returns nil if err says that a stream does not exist, and err otherwise.
func IgnoreNoStream(err error) error {
	if HasCode(err, CodeStreamNotFound) {
		return nil
	}
	return err
}

// ErrNotYet means that the cluster has committed a change that this server has not applied.
var ErrNotYet = errors.New("the cluster has not caught up yet")

// errNoLeader means that the stream has no quorum or has not elected a leader yet.
var errNoLeader = errors.New("no broker leads the stream")

// Temporary reports whether a retry may succeed shortly, as after an election, a server joining or a busy stream.
func Temporary(err error) bool {
	var apiErr *server.ApiError
	if errors.As(err, &apiErr) && jserr.Classify(apiErr.Code, apiErr.ErrCode, apiErr.Description) == jserr.Transient {
		return true
	}
	return errors.Is(err, ErrNotYet) || errors.Is(err, errNoLeader) || unsent(err) ||
		errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, nats.ErrTimeout)
}

// waitLogInterval is how often Await logs that it is waiting.
const waitLogInterval = 10 * time.Second

// Await is Retry for startup steps that depend on the cluster. They take as long as its slowest machine, so only ctx
// limits them, and Await logs what it is waiting for. A standalone broker, or one with JetStream disabled, gives up
// after StartTimeout.
func (c *Client) Await(ctx context.Context, what string, attempt func() error) error {
	for began := time.Now(); ; {
		short, cancel := context.WithTimeout(ctx, waitLogInterval)
		err := Retry(short, attempt)
		cancel()
		waited := time.Since(began)
		if err == nil || !Temporary(err) || ctx.Err() != nil {
			return err
		}
		if waited >= StartTimeout && (c.Standalone || !c.Server().JetStreamEnabled()) {
			return err
		}
		c.Log.Warn("this broker is waiting for "+what+"; check that the region's other brokers are running and can reach each other", "for", waited.Round(time.Second), "error", err)
	}
}

// Retry repeats attempt on temporary errors until ctx is cancelled.
func Retry(ctx context.Context, attempt func() error) error {
	backoff := sys.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	return sys.Retry(ctx, backoff, Temporary, attempt)
}
