// Package lint validates the container and Kubernetes files with Helm's engine, the schemas of Kubernetes, the
// Prometheus operator and Compose, and `geomq config check`.
//
//	go test -modfile deploy/lint/lint.mod -tags slow,lint ./deploy/lint
//
// Its dependencies are in lint.mod, to keep geomq's go.mod short.
package lint
