package admin

import (
	"context"
	"crypto/tls"
	"log/slog"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/states"
)

const (
	// regionsEvery is how often a Directory asks, and askRegions how long a node may
	// take to answer before another one is asked.
	regionsEvery = time.Second
	askRegions   = 2 * time.Second
)

// Directory tells a gateway that runs alone which brokers there are, as nodes of the
// deployment see them. It implements gateway.Directory.
type Directory struct {
	// Join are admin addresses of nodes; one that answers is enough. Others are learnt
	// from it, and asked when it is gone.
	Join []string
	// Region is the gateway's own.
	Region geo.Region
	// TLS is how nodes are asked that speak it; nil: as the system's authorities say.
	TLS *tls.Config
	// Login is the gateway's user; the zero Login is none.
	Login Login
	// Log gets what happens.
	Log *slog.Logger
}

// Watch tells of brokers until ctx ends. While no node answers the last list stays in
// force: the gateway's own probes go on.
func (d *Directory) Watch(ctx context.Context, tell func([]gateway.Entry)) error {
	ticker := time.NewTicker(regionsEvery)
	defer ticker.Stop()
	w := watcher{directory: d, sources: slices.Clone(d.Join)}
	for {
		if regions, ok := w.ask(ctx); ok {
			w.note(regions)
			tell(w.cache.Entries(w.decided))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// watcher is one Watch of a Directory.
type watcher struct {
	directory *Directory
	sources   []string // admin addresses, the one that answered last in front
	lost      bool     // nobody has answered
	cache     gateway.Cache
	decided   states.Table
}

// ask asks one node after the other until one answers.
func (w *watcher) ask(ctx context.Context) (regions []Region, ok bool) {
	var last error
	for i, source := range w.sources {
		if regions, last = w.directory.askSource(ctx, source); last != nil {
			continue
		}
		w.sources = slices.Insert(slices.Delete(w.sources, i, i+1), 0, source)
		if w.lost {
			w.directory.Log.Info("a node tells again which brokers there are", "node", source)
		}
		w.lost = false
		return regions, true
	}
	if !w.lost && ctx.Err() == nil {
		w.lost = true
		w.directory.Log.Warn("no node tells which brokers there are; those known stay in use", "asked", len(w.sources), "error", last)
	}
	return nil, false
}

func (d *Directory) askSource(ctx context.Context, source string) ([]Region, error) {
	client, err := d.Login.Client(source, d.TLS)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var answer struct{ Regions []Region }
	return answer.Regions, client.readWithin(ctx, askRegions, apiPath+"regions", &answer)
}

// note takes in what a node has told, and whom else to ask.
func (w *watcher) note(regions []Region) {
	var there []gateway.Backend
	learnt := w.sources[:1:1]
	w.decided = states.Table{}
	for _, r := range regions {
		if r.Standing.Region == r.Name {
			w.decided[r.Name] = r.Standing
		}
		for _, n := range r.Nodes {
			b, err := gateway.BackendOf(n.Region, n.Name, n.NATS, n.Admin)
			if err != nil {
				w.directory.Log.Warn("left out a node whose address can't be read", "node", n.Name, "region", n.Region, "error", err)
				continue
			}
			there = append(there, b)
			learnt = append(learnt, n.Admin)
		}
	}
	w.cache.Note(time.Now(), w.directory.Region, there)
	w.sources = distinct(append(learnt, w.directory.Join...))
}

func distinct(texts []string) []string {
	var once []string
	for _, t := range texts {
		if t != "" && !slices.Contains(once, t) {
			once = append(once, t)
		}
	}
	return once
}
