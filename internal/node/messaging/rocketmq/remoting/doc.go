// Package remoting encodes and decodes RocketMQ's Remoting protocol: commands, their signatures, and messages.
//
// A frame consists of its length, the format and length of its header, the header, and the body. [ReadHeader] accepts
// both header formats, JSON and binary. [Command.Append] always writes JSON, which all clients accept. The header and
// the body are read separately, so that a server can refuse a request before it allocates the body.
package remoting
