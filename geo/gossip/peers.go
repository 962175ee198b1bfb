package gossip

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"geomq/geo"
	"geomq/internal/sys"
)

const (
	maxPeers     = 128
	maxPeersFile = 1 << 20
	peersVersion = 1
)

// peer is a node's last known gossip address.
type peer struct {
	Region geo.Region `json:"region"`
	Name   string     `json:"name"`
	Addr   string     `json:"addr"` // ip:port
}

// peers holds one address per node, most recent first. Entries do not expire: after a quiet month and a power failure,
// old addresses are all that is available.
type peers struct {
	Version int    `json:"version"`
	All     []peer `json:"peers"`
}

// remember records a node's address, and reports whether it is new.
func (ps *peers) remember(n Node, addr netip.AddrPort) bool {
	p := peer{Region: n.Region, Name: n.Name, Addr: addr.String()}
	if slices.Contains(ps.All, p) {
		return false
	}
	ps.All = slices.DeleteFunc(ps.All, func(old peer) bool { return old.Region == p.Region && old.Name == p.Name })
	ps.All = slices.Insert(ps.All, 0, p)
	ps.All = ps.All[:min(len(ps.All), maxPeers)]
	return true
}

// decodePeers parses a peers file, skipping invalid entries.
func decodePeers(text []byte) (peers, error) {
	var b peers
	if err := json.Unmarshal(text, &b); err != nil {
		return peers{}, err
	}
	if b.Version != peersVersion {
		return peers{}, fmt.Errorf("it has version %d, not %d", b.Version, peersVersion)
	}
	b.All = slices.DeleteFunc(b.All, func(p peer) bool {
		_, regionErr := geo.ParseRegion(string(p.Region))
		_, addrOK := plainAddr(p.Addr)
		return regionErr != nil || checkName(p.Name) != nil || !addrOK
	})
	b.All = b.All[:min(len(b.All), maxPeers)]
	return b, nil
}

// Remembered returns the gossip addresses in a peers file, most recent first.
func Remembered(path string) (addresses []string, err error) {
	b, err := readPeers(path)
	for _, p := range b.All {
		addresses = append(addresses, p.Addr)
	}
	return addresses, err
}

// readPeers reads a peers file. A missing file is treated as empty.
func readPeers(path string) (peers, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return peers{Version: peersVersion}, nil
	}
	if err != nil {
		return peers{}, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxPeersFile))
	if err != nil {
		return peers{}, err
	}
	return decodePeers(text)
}

// write replaces the peers file atomically and durably.
func (ps peers) write(path string) error {
	text, err := json.MarshalIndent(ps, "", "  ")
	if err != nil {
		return err
	}
	return sys.ReplaceFileDurably(path, append(text, '\n'))
}
