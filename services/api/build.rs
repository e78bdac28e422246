//! Lists the files of the console that a release build embeds. `make console` builds them; without them, the list is empty.

use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dist = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../../console/dist");
    let mut list = String::new();
    println!("cargo::rerun-if-changed=build.rs");
    if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_none() {
        println!("cargo::rerun-if-changed={}", dist.display());
        for file in fs::read_dir(dist.join("site")).into_iter().flatten() {
            let file = file?;
            list += &format!("({:?}, include_bytes!({:?})),", file.file_name(), file.path());
        }
    }
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("console.rs"), format!("&[{list}]"))?)
}
