package apiserver

import (
	"embed"
	"net/http"
	"regexp"
)

//go:embed dashboard.html console.css console.js console_format.js console_text.js
var pageFiles embed.FS

// page is the dashboard and its console, a self-contained document that calls only this API.
var page = assemblePage()

// pagePolicy blocks external resources and framing.
const pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// assemblePage returns dashboard.html with each comment /* include FILE */ replaced by that file.
func assemblePage() []byte {
	read := func(name string) []byte {
		content, err := pageFiles.ReadFile(name)
		if err != nil {
			panic(err) // the file is missing from the embed directive
		}
		return content
	}
	include := regexp.MustCompile(`/\* include (\S+) \*/`)
	return include.ReplaceAllFunc(read("dashboard.html"), func(comment []byte) []byte {
		return read(string(include.FindSubmatch(comment)[1]))
	})
}

func servePage(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", pagePolicy)
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Write(page)
}
