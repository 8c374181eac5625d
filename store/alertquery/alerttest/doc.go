// Package alerttest checks that a store answers alert queries like a plain list.
package alerttest
