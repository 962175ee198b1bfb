package logadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// Declarations holds the settings with which applications have last declared each virtual stream, in any region. The
// broker defines their format. The zero value is empty and safe for concurrent use.
type Declarations struct {
	mu     sync.Mutex // guards latest
	latest map[string]declaration
}

// declaration is the payload of a control.StreamDeclared record. Revision and Region order the records of one stream.
type declaration struct {
	Stream   string          `json:"stream"`
	Settings json.RawMessage `json:"settings"`
	Revision uint64          `json:"revision"`
	Region   geo.Region      `json:"region"`
}

// Of returns the declared settings of a stream, or nil.
func (d *Declarations) Of(stream string) json.RawMessage { return d.current(stream).Settings }

func (d *Declarations) current(stream string) declaration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.latest[stream]
}

// Read applies a record of any region's control log.
func (d *Declarations) Read(r control.Record) error {
	var next declaration
	if err := json.Unmarshal([]byte(r.Payload), &next); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.latest == nil {
		d.latest = map[string]declaration{}
	}
	known := d.latest[next.Stream]
	// Concurrent requests in one region may have the same revision. The later record then applies on every node.
	if cmp.Or(cmp.Compare(next.Revision, known.Revision), cmp.Compare(next.Region, known.Region)) >= 0 {
		d.latest[next.Stream] = next
	}
	return nil
}

// Declare records new settings in the control log of region, and applies them.
func (d *Declarations) Declare(ctx context.Context, events logs.Recorder, region geo.Region, stream string, settings json.RawMessage) error {
	payload, err := json.Marshal(declaration{Stream: stream, Settings: settings, Revision: d.current(stream).Revision + 1, Region: region})
	if err != nil {
		return err
	}
	r := control.Record{
		Kind: control.StreamDeclared, Key: string(control.StreamDeclared) + "/" + stream, Region: region,
		Text: "an application declared the stream " + stream, Payload: control.Payload(payload),
	}
	if _, err := r.Encode(); err != nil {
		return fmt.Errorf("%w: its description and metadata are too large: %w", api.ErrRefused, err)
	}
	select {
	case <-events.Record(r):
		return d.Read(r)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
