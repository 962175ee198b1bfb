package group

import (
	"encoding/json"
	"slices"

	"geomq/geo"
)

// OrderedMetadata is a key in the metadata of a durable consumer. It marks an ordered group. If an application sets it,
// the consumer's max_ack_pending becomes the group's Window.
const OrderedMetadata = "geomq.ordered"

// Client describes the consumer that an application created on a virtual stream, such as ORDERS.
type Client struct {
	// Stream and Consumer are the names that the application uses.
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	// Config is the consumer's configuration in JetStream's format.
	Config json.RawMessage `json:"config"`
	// Created is the creation time in nanoseconds since 1970.
	Created int64 `json:"created"`
	// Latest has, by stream, the offset up to which only the last message of each subject is delivered.
	Latest map[string]geo.Offset `json:"latest,omitempty"`
	// Managed is set once an operator has configured the group. Applications can no longer change or delete it.
	Managed bool `json:"managed,omitempty"`
}

// Managed reports whether the group's settings are an operator's.
func (d *Definition) Managed() bool { return d.Client == nil || d.Client.Managed }

// Filter returns the topics that the group consumes.
func (d *Definition) Filter() geo.Topics {
	if len(d.Topics) > 0 {
		return d.Topics
	}
	return geo.Topics{d.Topic}
}

// SetFilter sets the topics that the group consumes.
func (d *Definition) SetFilter(topics geo.Topics) {
	if len(topics) == 1 {
		d.Topic, d.Topics = topics[0], nil
		return
	}
	d.Topic, d.Topics = "", topics
}

// FilterOn returns the filter of the group's consumers on a log. For an application's consumer of that log, it is not limited to the
// log's topics, because another node may already store a topic that this one learns of only at its restart.
func (d *Definition) FilterOn(log geo.LogName) geo.Topics {
	requested := d.requestedOn(log)
	if len(requested) == 0 {
		return d.Filter()
	}
	return slices.Concat(d.Filter(), requested).Minimal()
}

// IncludeTopics adds to Filter what the application's own filter selects of a log's current topics. A definition has only the topics
// that the log had when it was recorded. It is not modified if there is nothing to add.
func (d *Definition) IncludeTopics(log geo.LogName, topics geo.Topics) {
	added := slices.DeleteFunc(d.requestedOn(log).Intersect(topics), d.Filter().Covers)
	if len(added) > 0 {
		d.SetFilter(slices.Concat(d.Filter(), added).Minimal())
	}
}

// requestedOn returns the filter with which an application consumes the stream of a whole log, or nil if it does not.
func (d *Definition) requestedOn(log geo.LogName) geo.Topics {
	if d.Client == nil || d.Client.Stream != string(log) {
		return nil
	}
	var cfg struct {
		Subject  geo.Topic  `json:"filter_subject"`
		Subjects geo.Topics `json:"filter_subjects"`
	}
	switch err := json.Unmarshal(d.Client.Config, &cfg); {
	case err != nil:
		return nil
	case cfg.Subject != "":
		return geo.Topics{cfg.Subject}
	case len(cfg.Subjects) > 0:
		return cfg.Subjects
	}
	return geo.Topics{">"}
}

// Consumes reports whether the group consumes a log with these topics.
func (d *Definition) Consumes(topics []geo.Topic) bool {
	for _, topic := range topics {
		if d.Filter().Overlaps(topic) {
			return true
		}
	}
	return false
}
