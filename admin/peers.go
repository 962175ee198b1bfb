package admin

import (
	"crypto/tls"
	"net/http"
	"sync"

	"geomq/geo"
	"geomq/geo/certs"
)

// peers ask nodes of all regions. Who answers for a region proves by its certificate to be of it, where that
// names one.
type peers struct {
	secure *tls.Config // nil: they are asked in clear
	login  Login
	known  sync.Map // an *http.Client by region
}

// of are those of one region.
func (p *peers) of(region geo.Region) *http.Client {
	if known, ok := p.known.Load(region); ok {
		return known.(*http.Client)
	}
	known, _ := p.known.LoadOrStore(region, newHTTPClient(certs.Towards(p.secure, region), p.login))
	return known.(*http.Client)
}

func (p *peers) close() {
	p.known.Range(func(_, known any) bool {
		known.(*http.Client).CloseIdleConnections()
		return true
	})
}
