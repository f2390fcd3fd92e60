// Declares `@FastCodable` without the trait Macros, which would compile all libraries again. The
// Makefile builds the macro's plugin and tells the compiler where it is.
@_exported import CycladesState
