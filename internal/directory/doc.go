// Package directory provides a node's gateway with the brokers to which it may route clients.
package directory
