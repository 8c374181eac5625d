// Package view formats the API objects that more than one command group prints.
package view
