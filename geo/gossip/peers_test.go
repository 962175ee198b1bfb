package gossip

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func at(text string) netip.AddrPort { return netip.MustParseAddrPort(text) }

func TestPeersKeepTheLatestAddressOfEachNode(t *testing.T) {
	b := peers{Version: peersVersion}
	eu, ap := incarnationOf("eu", "1", 1), incarnationOf("ap", "1", 1)
	for _, update := range []struct {
		node Node
		addr string
		want bool
	}{
		{eu, "10.0.0.1:1", true},
		{ap, "10.0.0.2:1", true},
		{eu, "10.0.0.1:1", false},
		{incarnationOf("eu", "2", 2), "10.0.0.1:1", false},
		{incarnationOf("eu", "3", 3), "10.0.0.1:2", true},
	} {
		if got := b.remember(update.node, at(update.addr)); got != update.want {
			t.Errorf("%s at %s: changed %v, want %v", update.node.member(), update.addr, got, update.want)
		}
	}
	want := []peer{{"eu", "eu", "10.0.0.1:2"}, {"ap", "ap", "10.0.0.2:1"}}
	if !slices.Equal(b.All, want) {
		t.Errorf("got %v, want %v", b.All, want)
	}
}

func TestPeersAreBounded(t *testing.T) {
	b := peers{Version: peersVersion}
	for i := range 2 * maxPeers {
		b.remember(incarnationOf(fmt.Sprintf("r%d", i), "1", 1), at("10.0.0.1:1"))
	}
	if len(b.All) != maxPeers || b.All[0].Name != fmt.Sprintf("r%d", 2*maxPeers-1) {
		t.Errorf("%d peers, the first %v", len(b.All), b.All[0])
	}
}

func TestPeersFile(t *testing.T) {
	path := peersFile(t)
	if b, err := readPeers(path); err != nil || len(b.All) != 0 {
		t.Errorf("a missing file: %v, %v", b, err)
	}
	b := peers{Version: peersVersion}
	for range 2 {
		b.remember(incarnationOf("eu", "1", 1), at("[2001:db8::1]:7946"))
		if err := b.write(path); err != nil {
			t.Fatal(err)
		}
		got, err := readPeers(path)
		if err != nil || !slices.Equal(got.All, b.All) {
			t.Errorf("got %v, %v, want %v", got, err, b)
		}
	}
	files, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(files) != 1 {
		t.Errorf("beside the file there is left: %v, %v", files, err)
	}
}

func TestDecodePeersSkipsInvalidEntries(t *testing.T) {
	b, err := decodePeers([]byte(`{"version":1,"peers":[
		{"region":"EU","name":"n","addr":"10.0.0.1:1"},
		{"region":"eu","name":"","addr":"10.0.0.1:1"},
		{"region":"eu","name":"n","addr":"10.0.0.1"},
		{"region":"eu","name":"n","addr":"10.0.0.1:0"},
		{"region":"eu","name":"n","addr":"0.0.0.0:1"},
		{"region":"eu","name":"n","addr":"n/10.0.0.1:1"},
		{"region":"eu","name":"n","addr":"10.0.0.1:1"}]}`))
	if err != nil || len(b.All) != 1 {
		t.Errorf("got %v, %v", b, err)
	}
}

func FuzzPeers(f *testing.F) {
	f.Add([]byte(`{"version":1,"peers":[{"region":"eu","name":"n","addr":"10.0.0.1:1"}]}`))
	f.Add([]byte(`{"version":2}`))
	f.Add([]byte(`null`))
	f.Add([]byte(`{"version":1,"peers":[{"region":"eu","name":"n","addr":"[::ffff:10.0.0.1]:1"},null]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := decodePeers(text)
		if err != nil {
			return
		}
		for _, p := range b.All {
			if _, ok := plainAddr(p.Addr); !ok || checkName(p.Name) != nil {
				t.Fatalf("%v was accepted", p)
			}
		}
	})
}
