/* bcryptprimitives.dll for Wine 8.0, which lacks it. Rust's standard library imports this one function from it. */

#include <windows.h>
#include <ntsecapi.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T length) {
    return RtlGenRandom(data, (ULONG)length);
}
