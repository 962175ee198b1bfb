package admin

import (
	_ "embed"
	"net/http"
)

// page is the dashboard, a self-contained file that calls only this API.
//
//go:embed dashboard.html
var page []byte

// pagePolicy blocks external resources and framing.
const pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

func servePage(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", pagePolicy)
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Write(page)
}
