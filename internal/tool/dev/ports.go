package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"geomq/configs"
	"geomq/internal/sys"
)

const loopback = "127.0.0.1"

// span is the number of ports tried, starting at the default.
const span = 1000

// listeners are the ports of one node.
type listeners struct {
	NATS     int `json:"nats"`
	Cluster  int `json:"cluster"`
	Gossip   int `json:"gossip"`
	Admin    int `json:"admin"`
	Leaf     int `json:"leaf,omitempty"`
	RocketMQ int `json:"rocketmq,omitempty"`
}

func (l listeners) addresses() configs.Listen {
	at := func(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }
	listen := configs.Listen{NATS: at(l.NATS), Cluster: at(l.Cluster), Gossip: at(l.Gossip), Admin: at(l.Admin)}
	if l.Leaf != 0 {
		listen.Leaf = at(l.Leaf)
	}
	if l.RocketMQ != 0 {
		listen.RocketMQ = at(l.RocketMQ)
	}
	return listen
}

// firstPorts are the default ports of the first node. Other nodes use the following ones.
var firstPorts = listeners{NATS: 4222, Cluster: 6222, Gossip: 7946, Admin: 8300, Leaf: 7422, RocketMQ: 9876}

// picker reserves ports for nodes.
type picker struct {
	random   bool
	leafs    bool                 // nodes accept leaf connections
	rocketMQ bool                 // nodes accept RocketMQ clients
	last     map[string]listeners // ports of the previous run, by node
	reserved []int
	// shifted is called when a default port is in use.
	shifted func(what string, wanted, got int)
}

// node picks the ports of the node with the given index.
func (p *picker) node(name string, index int) (listeners, error) {
	var picked listeners
	var errs []error
	last := p.last[name]
	type listener struct {
		what        string
		first, last int
		to          *int
	}
	all := []listener{
		{"NATS", firstPorts.NATS, last.NATS, &picked.NATS},
		{"cluster", firstPorts.Cluster, last.Cluster, &picked.Cluster},
		{"gossip", firstPorts.Gossip, last.Gossip, &picked.Gossip},
		{"admin", firstPorts.Admin, last.Admin, &picked.Admin},
	}
	if p.leafs {
		all = append(all, listener{"leaf", firstPorts.Leaf, last.Leaf, &picked.Leaf})
	}
	if p.rocketMQ {
		all = append(all, listener{"RocketMQ", firstPorts.RocketMQ, last.RocketMQ, &picked.RocketMQ})
	}
	for _, listener := range all {
		port, err := p.pick(listener.what+" port of "+name, listener.first+index, listener.last)
		errs = append(errs, err)
		*listener.to = port
	}
	return picked, errors.Join(errs...)
}

func (p *picker) pick(what string, wanted, last int) (port int, err error) {
	// Reuse the port of the previous run if it is of the requested kind (default or random).
	byDefault := last >= wanted && last < wanted+span
	if last != 0 && byDefault != p.random && p.reserve(last) {
		return last, nil
	}
	if p.random {
		port, err = sys.ReserveAnyPort()
		p.reserved = append(p.reserved, port)
		return port, err
	}
	for port := wanted; port < wanted+span; port++ {
		if !p.reserve(port) {
			continue
		}
		if port != wanted {
			p.shifted(what, wanted, port)
		}
		return port, nil
	}
	return 0, fmt.Errorf("no free %s from %d to %d: free one, or use --ports random", what, wanted, wanted+span-1)
}

func (p *picker) reserve(port int) bool {
	if sys.ReservePort(port) != nil {
		return false
	}
	p.reserved = append(p.reserved, port)
	return true
}

func portsFile(data string) string { return filepath.Join(data, "ports.json") }

// lastPorts reads the ports of the previous run. It returns nil if the file is missing or corrupt.
func lastPorts(data string) map[string]listeners {
	text, err := os.ReadFile(portsFile(data))
	if err != nil {
		return nil
	}
	var last map[string]listeners
	if json.Unmarshal(text, &last) != nil {
		return nil
	}
	return last
}
