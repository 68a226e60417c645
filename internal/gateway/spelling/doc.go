// Package spelling builds the regular expressions for paths that a backend may read differently than
// Envoy.
//
// Envoy resolves dot segments and backslashes, and decodes the escapes of letters, digits and "-._~".
// A backend may go further, in one or several of these ways:
//
//   - nginx, PHP and most other servers decode all escapes, including %2F. IIS also takes %5C for a slash.
//   - nginx and Tomcat merge repeated slashes.
//   - Tomcat and other servlet containers drop parameters such as ";x" from each segment.
//   - URL parsers, such as those of PHP and Node.js, take "//a/b" for the path /b on the host a.
//   - All of them then resolve the dot segments that this has uncovered.
//
// The expressions match a whole normalized path without its query, unless a comment says otherwise.
// All functions are pure.
package spelling
