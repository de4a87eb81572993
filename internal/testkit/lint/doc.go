// Package lint contains tests that check the repository itself: package boundaries, comments, project rules that the
// compiler does not enforce, and the references from comments to numbered requirements. It has only test code; run it
// with
//
//	go test ./internal/testkit/lint
//
// These tests define the project's style rules. To change a rule, change its test.
package lint
