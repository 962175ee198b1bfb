//go:build !deployment && !slow

package parallel

const allDeployments = false
