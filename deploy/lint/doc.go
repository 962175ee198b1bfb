// Package lint holds the files for containers and Kubernetes against what these read: Helm's own
// engine, the schemas of Kubernetes, Prometheus's operator and Compose, and `geomq config check`.
//
//	go test -modfile deploy/lint/lint.mod -tags slow,lint ./deploy/lint
//
// What the tests need is in lint.mod, so that geomq's own go.mod stays short.
package lint
