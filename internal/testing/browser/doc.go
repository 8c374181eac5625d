// Package browser sends the requests that a browser sends to the console. It runs no scripts.
package browser
