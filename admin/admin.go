package admin

import (
	"context"
	"crypto/tls"
	"net/http"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/admin/apiserver"
	"geomq/internal/admin/assess"
)

// The client.
type (
	// Client calls the admin API of one node.
	Client = apiclient.Client
	// Login holds a Client's credentials other than its TLS certificate.
	Login = apiclient.Login
	// Directory discovers brokers for a standalone gateway.
	Directory = apiclient.Directory
	// Error is an error response from a node.
	Error = apiclient.Error
	// UnreachableError means that there was no response, or an incomplete one.
	UnreachableError = apiclient.UnreachableError
	// ForeignError means that the server is not a compatible geomq node.
	ForeignError = apiclient.ForeignError
)

// NewClient returns a Client for the node at base, such as "http://127.0.0.1:8300". It does not connect.
func NewClient(base string) (*Client, error) { return apiclient.NewClient(base) }

// NewSecureClient is like NewClient but uses TLS if secure is not nil.
func NewSecureClient(base string, secure *tls.Config) (*Client, error) {
	return apiclient.NewSecureClient(base, secure)
}

// Forward is Login.Forward without a login.
func Forward(key string, secure *tls.Config, node func() string, gone func(url string)) http.Handler {
	return Login{}.Forward(key, secure, node, gone)
}

// The server.
type (
	// Server serves the admin API of one node from a Backend.
	Server = apiserver.Server
	// Config configures a Server.
	Config = apiserver.Config
	// PublishLatency is the metric of the time until a publish is acknowledged.
	PublishLatency = apiserver.PublishLatency
)

// ErrConfig means that a Config is invalid.
var ErrConfig = apiserver.ErrConfig

// New opens the listener of a Server. Requests are served once Run is called.
func New(cfg Config) (*Server, error) { return apiserver.New(cfg) }

// NewMonitor returns a Server that serves pages to callers who may read the admin API of cfg.
func NewMonitor(cfg Config, pages http.Handler) (*Server, error) {
	return apiserver.NewMonitor(cfg, pages)
}

// NewPublishLatency returns a PublishLatency without samples.
func NewPublishLatency() PublishLatency { return apiserver.NewPublishLatency() }

// Assess returns the problems in s, and what the loss of each region would cost.
func Assess(s Status) Assessment { return assess.Assess(s) }

func init() { api.FindCritical = assess.Critical }

// CommandOf returns the name of the command that sends an operation.
func CommandOf(op Operation) string { return api.CommandOf(op) }

// NoRegion returns an ErrBadRequest for an unknown region.
func NoRegion(region geo.Region, known []geo.Region) error { return api.NoRegion(region, known) }

// ParseEventCursor parses the output of EventCursor.String. The empty string is the beginning.
func ParseEventCursor(text string) (EventCursor, error) { return api.ParseEventCursor(text) }

// TeamOf returns the team to which the request with this context is limited, or nil.
func TeamOf(ctx context.Context) *users.Team { return api.TeamOf(ctx) }

// ViewEntry returns the EntryView of e, an entry of stream. It shares e's memory.
func ViewEntry(stream string, e *entry.Entry) EntryView { return api.ViewEntry(stream, e) }
