// Package schedule defines the subjects, headers and replies with which clients publish delayed and transactional messages.
// Clients, the broker and the RocketMQ listener share it. Package delayed delivers the messages.
package schedule
