package doctor

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/service/peers"
)

// State is the result of a check.
type State string

// Results of a check.
const (
	OK State = "ok"
	// Problem prevents the node, or a part of it, from working.
	Problem State = "problem"
	// Notice deserves attention, but prevents nothing from working.
	Notice State = "notice"
	// Untried means that the check could not be made. The text explains why.
	Untried State = "untried"
)

// Finding is the outcome of one check.
type Finding struct {
	// Check names the subject of the check in one word.
	Check string `json:"check"`
	State State  `json:"state"`
	// Text describes the result and any remedy.
	Text string `json:"text"`
}

// Config describes the node to examine.
type Config struct {
	// Node is the configuration, File its path, and Changed its modification time.
	Node    *configs.Config
	File    string
	Changed time.Time
	// Settings are the settings on which nodes must agree, as the node would report them.
	Settings []api.Setting
	// Version is the version of this program.
	Version string
	// User runs the node. It defaults to the owner of the data directory, then to the current user.
	User string
	// Ask lists admin addresses of other nodes that cannot be derived from gossip.join.
	Ask []string
}

// checker is the state of one Examine call.
type checker struct {
	Config

	found   []Finding
	account Account
	id      *certs.Identity // nil without TLS, or if the certificate is unusable
	prober  peers.Prober
	runs    bool // the node responds
	held    bool // a process has locked the data directory
	pid     int  // ID of that process; 0 if unknown
}

// Examine runs all checks. It takes a few seconds, or longer if nodes are unreachable.
func Examine(ctx context.Context, cfg Config) []Finding {
	e := &checker{Config: cfg}
	if err := e.prepare(); err != nil {
		e.add("configuration", Problem, "%v", err)
		return e.found
	}
	e.findSelf(ctx)
	e.files()
	e.users()
	e.dataDir()
	e.limits()
	e.clock()
	e.congestion()
	e.ports(ctx)
	e.others(ctx)
	return e.found
}

// add records a finding.
func (chk *checker) add(check string, state State, format string, args ...any) {
	chk.found = append(chk.found, Finding{Check: check, State: state, Text: fmt.Sprintf(format, args...)})
}

// prepare loads the node's credentials and advertised addresses.
func (chk *checker) prepare() (err error) {
	c := chk.Node
	if chk.account, err = accountOf(chk.User, c.Data); err != nil {
		return err
	}
	if chk.prober.Key, err = c.Gossip.Key.Bytes(); err != nil {
		return err
	}
	if chk.prober.Secret, err = c.Gossip.Key.Derived(); err != nil {
		return err
	}
	chk.prober.Via = c.Link.Via
	chk.prober.Own = api.Ports{Region: c.Region, Node: c.Node, NATS: c.Advertise.NATS, Gossip: c.Advertise.Gossip}
	if c.Advertise.Admin != "" {
		chk.prober.Own.Admin = chk.scheme() + c.Advertise.Admin
	}
	if c.TLS.On() { // configs.CheckCertificate reports errors in the files
		if chk.id, err = certs.Load(certs.Files{Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA}); err == nil {
			chk.prober.TLS = chk.id.Client()
		}
	}
	return nil
}

// scheme returns the URL scheme of the node's admin API.
func (chk *checker) scheme() string {
	if chk.Node.TLS.On() && !chk.Node.TLS.Optional {
		return "https://"
	}
	return "http://"
}

// adminClient returns a client for url with the node's credentials. The caller must close it.
func (chk *checker) adminClient(url string, secure *tls.Config) (*apiclient.Client, error) {
	return apiclient.Login{Secret: chk.prober.Secret}.Client(url, secure)
}
