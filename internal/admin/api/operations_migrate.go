package api

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"geomq/geo"
)

// MigrateRequest migrates a stream from another NATS server into Region's log, preserving offsets. The log follows the
// stream and rejects producers until an operation with CutOver. It runs in Region.
type MigrateRequest struct {
	Log    geo.LogName `json:"log"`
	Region geo.Region  `json:"region"`
	// From is a comma-separated list of the source server's URLs, and Stream is its stream. Both are optional once the
	// migration has started.
	From   string  `json:"from,omitempty"`
	Stream string  `json:"stream,omitempty"`
	Access *Access `json:"access,omitempty"`
	// CutOver removes the stream's subjects, copies the remaining messages and opens the log.
	CutOver bool `json:"cut_over,omitempty"`
	// Lost, with CutOver, opens the log as it is because the source server is permanently gone.
	Lost bool `json:"lost,omitempty"`
	// Abort cancels the migration before the log opens and leaves the stream to its clients.
	Abort  bool   `json:"abort,omitempty"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Access holds the credentials for the source server. Nodes keep them only in memory and never reveal them.
type Access struct {
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	Token    string `json:"token,omitempty"`
	// Credentials is the content of a .creds file. CA, Certificate and Key are PEM.
	Credentials string `json:"credentials,omitempty"`
	CA          string `json:"ca,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
}

// Migration is the progress of a stream migration.
type Migration struct {
	// From describes the source, such as "stream SALES of nats://old:4222". Behind is the last known number of messages
	// left to copy.
	From   string `json:"from"`
	Behind uint64 `json:"behind"`
	// Problem explains why the migration is stalled and what to do.
	Problem string `json:"problem,omitempty"`
}

// Verb implements Operation.
func (MigrateRequest) Verb() string { return "log take" }

// Dry implements Operation.
func (r MigrateRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r MigrateRequest) In() (geo.Region, error) {
	var err error
	switch {
	case r.CutOver && r.Abort:
		err = fmt.Errorf("%w: cut over or abort, not both", ErrBadRequest)
	case r.Lost && !r.CutOver:
		err = fmt.Errorf("%w: declaring the source server lost requires a cut-over", ErrBadRequest)
	case r.From == "" && !r.CutOver && !r.Abort:
		err = fmt.Errorf("%w: name the server that has the stream, e.g. nats://old:4222", ErrBadRequest)
	case strings.ContainsAny(r.Stream, " .*>/\\\t\r\n"):
		err = fmt.Errorf("%w: %q is not a valid stream name", ErrBadRequest, r.Stream)
	}
	_, named := RebalanceRequest{Log: r.Log, Region: r.Region}.In()
	return r.Region, cmp.Or(err, checkServers(r.From), named)
}

// checkServers validates a list of NATS URLs. It rejects embedded credentials, because the URLs appear in status
// output.
func checkServers(list string) error {
	if list == "" {
		return nil
	}
	for server := range strings.SplitSeq(list, ",") {
		u, err := url.Parse(server)
		switch {
		case err != nil || u.Host == "" || !slices.Contains([]string{"nats", "tls", "ws", "wss"}, u.Scheme):
			return fmt.Errorf("%w: invalid server URL; expected a value like nats://old:4222", ErrBadRequest)
		case u.User != nil:
			return fmt.Errorf("%w: the server URL is visible to others: pass the user and password separately", ErrBadRequest)
		}
	}
	return nil
}
