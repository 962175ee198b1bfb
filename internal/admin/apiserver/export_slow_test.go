//go:build slow && integration

package apiserver

import (
	"testing"
)

// Browser exports browser to package apiserver_test, whose tests run real nodes. Tests in this package cannot, because
// package node imports it.
type Browser struct{ b *browser }

func Browse(t *testing.T) Browser { return Browser{browse(t)} }

func (b Browser) Load(url string, width int, language, theme string) {
	b.b.t.Helper()
	b.b.load(url, width, language, theme)
}

func (b Browser) Do(method string, params any) { b.b.t.Helper(); b.b.do(method, params, nil) }

func (b Browser) JS(expression string) any { b.b.t.Helper(); return b.b.js(expression) }

func (b Browser) Until(condition string) { b.b.t.Helper(); b.b.until(condition) }

func (b Browser) Shot(path string) { b.b.t.Helper(); b.b.shot(path) }
