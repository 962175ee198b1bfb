// Package states decides which regions are serving, and which region takes over for one that is not.
//
// A Table is one node's immutable snapshot of these decisions, read from the control logs. Two nodes may have different
// tables while a record is being replicated; a Decision with a higher Term replaces one with a lower Term.
package states
