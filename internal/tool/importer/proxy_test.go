package importer

import (
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// proxy injects network faults between a client and the broker.
type proxy struct {
	t        *testing.T
	listener net.Listener
	broker   string

	mu    sync.Mutex
	links map[*link]bool
	down  bool
	ended sync.WaitGroup
}

// link is one connection through the proxy.
type link struct {
	client, broker net.Conn
	dropReplies    bool // discard data from the broker
}

func newProxy(t *testing.T, target string) *proxy {
	t.Helper()
	parsed, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{t: t, listener: listener, broker: parsed.Host, links: map[*link]bool{}}
	p.ended.Go(p.accept)
	t.Cleanup(func() {
		listener.Close()
		p.drop()
		p.ended.Wait()
	})
	return p
}

func (p *proxy) url() string { return "nats://" + p.listener.Addr().String() }

func (p *proxy) accept() {
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.open(conn)
	}
}

func (p *proxy) open(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		conn.Close()
		return
	}
	broker, err := net.Dial("tcp", p.broker)
	if err != nil {
		conn.Close()
		return
	}
	l := &link{client: conn, broker: broker}
	p.links[l] = true
	p.ended.Go(func() { p.copy(l, broker, conn, nil) })
	p.ended.Go(func() { p.copy(l, conn, broker, &l.dropReplies) })
}

// copy moves bytes until either end closes.
func (p *proxy) copy(l *link, to, from net.Conn, dropReplies *bool) {
	defer l.client.Close()
	defer l.broker.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		p.mu.Lock()
		lost := dropReplies != nil && *dropReplies
		p.mu.Unlock()
		if lost {
			continue
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// blackholeReplies discards all further data from the broker on existing connections. Data from the client still
// arrives.
func (p *proxy) blackholeReplies() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.dropReplies = true
	}
}

// drop closes all connections and refuses new ones until heal is called.
func (p *proxy) drop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = true
	for l := range p.links {
		l.client.Close()
		l.broker.Close()
	}
	clear(p.links)
}

// redirect sends new connections to another broker.
func (p *proxy) redirect(url string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.broker = strings.TrimPrefix(url, "nats://")
}

func (p *proxy) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = false
}
