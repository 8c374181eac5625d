// Package apitype has the times, numbers and errors of the HTTP API, for features that define their own documents and
// therefore cannot import package api/v1. That package exports them under the same names.
package apitype
