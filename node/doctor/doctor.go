package doctor

import (
	"context"
	"crypto/tls"
	"fmt"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/certs"
	"geomq/node/reach"
)

// State is how a check ended.
type State string

// The states.
const (
	OK State = "ok"
	// Problem keeps the node, or a part of it, from working.
	Problem State = "problem"
	// Notice wants somebody's eyes, and keeps nothing from working.
	Notice State = "notice"
	// Untried is what couldn't be tried; the text says why.
	Untried State = "untried"
)

// Finding is what came of one check.
type Finding struct {
	// Check is what was looked at, in one word.
	Check string `json:"check"`
	State State  `json:"state"`
	// Text says what is there, and what to do now where it isn't well.
	Text string `json:"text"`
}

// Config says whom to examine.
type Config struct {
	// Node is the configuration, File where it was read from, and Changed when that was written.
	Node    *configs.Config
	File    string
	Changed time.Time
	// Settings are those on which nodes have to agree, as the node would tell them.
	Settings []admin.Setting
	// Version is that of this program.
	Version string
	// User is who runs the node; empty: who has the data folder, else who runs this.
	User string
	// Ask are admin addresses of other nodes, where gossip.join doesn't lead to them.
	Ask []string
}

// exam is one examination.
type exam struct {
	Config

	found  []Finding
	person Person
	id     *certs.Identity // nil: the node speaks in clear, or its certificate can't be used
	prober reach.Prober
	runs   bool // the node itself answers
	held   bool // a process has the data folder
	pid    int  // which one; 0 where that is not known
}

// Examine makes all checks. It takes a few seconds, more where nobody answers.
func Examine(ctx context.Context, cfg Config) []Finding {
	e := &exam{Config: cfg}
	if err := e.prepare(); err != nil {
		e.add("configuration", Problem, "%v", err)
		return e.found
	}
	e.findSelf(ctx)
	e.files()
	e.folder()
	e.limits()
	e.clock()
	e.ports(ctx)
	e.others(ctx)
	return e.found
}

// add notes what came of a check.
func (e *exam) add(check string, state State, format string, args ...any) {
	e.found = append(e.found, Finding{Check: check, State: state, Text: fmt.Sprintf(format, args...)})
}

// prepare reads what the node would show others.
func (e *exam) prepare() (err error) {
	c := e.Node
	if e.person, err = personOf(e.User, c.Data); err != nil {
		return err
	}
	if e.prober.Key, err = c.Gossip.Key.Bytes(); err != nil {
		return err
	}
	if e.prober.Secret, err = c.Gossip.Key.Derived(); err != nil {
		return err
	}
	e.prober.Via = c.Link.Via
	e.prober.Own = admin.Ports{Region: c.Region, Node: c.Node, NATS: c.Advertise.NATS, Gossip: c.Advertise.Gossip}
	if c.Advertise.Admin != "" {
		e.prober.Own.Admin = e.scheme() + c.Advertise.Admin
	}
	if c.TLS.On() { // what is wrong with the files is told by configs.CheckCertificate
		if e.id, err = certs.Load(certs.Files{Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA}); err == nil {
			e.prober.TLS = e.id.Client()
		}
	}
	return nil
}

// scheme is that of the node's own admin API.
func (e *exam) scheme() string {
	if e.Node.TLS.On() && !e.Node.TLS.Optional {
		return "https://"
	}
	return "http://"
}

// ask is the admin API at url, asked as the node would. The caller closes it.
func (e *exam) ask(url string, secure *tls.Config) (*admin.Client, error) {
	return admin.Login{Secret: e.prober.Secret}.Client(url, secure)
}
