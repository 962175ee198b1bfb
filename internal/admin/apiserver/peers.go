package apiserver

import (
	"crypto/tls"
	"net/http"
	"sync"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// peers holds HTTP clients for other nodes. If a node's certificate names a region, it must be the expected one.
type peers struct {
	secure *tls.Config // nil for plaintext
	login  apiclient.Login
	known  sync.Map // an *http.Client by region
}

// of returns the HTTP client for a region.
func (p *peers) of(region geo.Region) *http.Client {
	if known, ok := p.known.Load(region); ok {
		return known.(*http.Client)
	}
	known, _ := p.known.LoadOrStore(region, apiclient.NewHTTPClient(certs.ForRegion(p.secure, region), p.login))
	return known.(*http.Client)
}

// client returns an admin client for a node.
func (p *peers) client(n api.Node) (*apiclient.Client, error) {
	return apiclient.Using(n.Admin, p.of(n.Region))
}

func (p *peers) close() {
	p.known.Range(func(_, known any) bool {
		known.(*http.Client).CloseIdleConnections()
		return true
	})
}
